import { ConcordatError, withCauses } from '../../base/index.ts'

/**
 * SQLSTATEs after which the same transaction may succeed, and whole classes of them. It met another one, its time was over, or
 * the server or the way to it went: 08 connection, 53 resources used up. MySQL's errors have SQLSTATEs as well.
 */
const CLASSES = new Set(['08', '53'])
const STATES = new Set([
  // Serialization failure, deadlock, rolled back or of unknown completion, lock not available.
  ...['40000', '40001', '40003', '40P01', '55P03'],
  // Cancelled by a time limit or a person, and limits that end the session.
  ...['57014', '57P05', '25P03', '25P04'],
  // The server shuts down, has crashed, or starts.
  ...['57P01', '57P02', '57P03'],
  // The server has become a standby. The next session leads to the new primary.
  '25006',
])

/** The same as numbers of MySQL and MariaDB. */
const NUMBERS = new Set([
  // Lock wait time-out, deadlock, and the XA answers for both; locks used up, NOWAIT; changed since it was read, or redefined.
  ...[1205, 1213, 1613, 1614, 1206, 3572, 1020, 1412],
  // Connections used up, of the server or the user; a Galera node that is not ready.
  ...[1040, 1203, 1226, 1047],
  // Cancelled by a time limit or a person.
  ...[1317, 1969, 3024],
  // The server shuts down, or has closed or killed the session; the connection broke.
  ...[1053, 1077, 1079, 1080, 1152, 1158, 1159, 1160, 1161, 1184, 1927, 3169, 4031, 2002, 2003, 2006, 2013, 2055],
  // The server has become read-only: after a switchover, the old primary.
  ...[1290, 1792, 1836],
  // Group replication rolled it back while it committed.
  3101,
])

/** Codes with which Node and the drivers say that there is no connection (any more). */
const DISCONNECTED = new Set(
  (
    'ECONNRESET ECONNREFUSED ECONNABORTED EPIPE ETIMEDOUT EHOSTUNREACH EHOSTDOWN ENETUNREACH ENETDOWN ENOTFOUND EAI_AGAIN ' +
    'CONNECTION_CLOSED CONNECTION_ENDED CONNECTION_DESTROYED CONNECT_TIMEOUT ' +
    'PROTOCOL_CONNECTION_LOST PROTOCOL_SEQUENCE_TIMEOUT'
  ).split(' '),
)

/** Prisma's codes for: server unreachable, timed out (twice), connection closed, pool used up, write conflict, too many connections. */
const PRISMA = new Set(['P1001', 'P1002', 'P1008', 'P1017', 'P2024', 'P2034', 'P2037'])

/** The same from drivers that give no code. */
const DISCONNECTED_MESSAGE =
  /connection (?:terminated|lost|ended)|(?:connection|client) (?:has encountered|was closed)|in closed state|timeout exceeded when trying to connect|query read timeout|timeout expired/i

interface Described {
  readonly name?: unknown
  readonly code?: unknown
  /** Prisma drops the driver's error, and keeps its code here. */
  readonly originalCode?: unknown
  readonly severity?: unknown
  readonly sqlState?: unknown
  readonly errno?: unknown
  readonly message?: unknown
  readonly retryable?: unknown
}

/**
 * Whether the same transaction may succeed when it is run again, unchanged, after this error: one answer for every statement,
 * database and driver. What caused the error counts as well.
 */
export function isRetryable(thrown: unknown): boolean {
  return [...withCauses(thrown)].some((error: Described) => error.retryable === true || isPassing(error))
}

/**
 * Gives an error that a driver or an ORM made the property `retryable`. It stays the same object, so `code`, `constraint` and
 * `instanceof` go on working. One that says so already is left alone, and so is what can't take a property.
 *
 * @param first the error that doomed the branch: what fails after it may succeed with it
 */
export function sayRetryable(thrown: unknown, first?: unknown): void {
  if (!(thrown instanceof Error) || thrown instanceof ConcordatError) return
  if (typeof (thrown as Described).retryable === 'boolean') return
  Reflect.set(thrown, 'retryable', isRetryable(thrown) || isRetryable(first))
}

/** Whether a database server reported the error or one of its causes. */
export function isFromDatabase(thrown: unknown): boolean {
  return [...withCauses(thrown)].some(
    ({ code, severity, sqlState, originalCode }: Described) =>
      (typeof code === 'string' && typeof (severity ?? sqlState) === 'string') || originalCode !== undefined,
  )
}

/** An error's code and MySQL's number for it, wherever the driver or the ORM has put them. */
export function databaseCodesOf(error: object): { readonly code: unknown; readonly errno: unknown } {
  const { code, originalCode, errno } = error as Described
  // A SQLSTATE has five characters.
  if (/^\d{4}$/.test(String(originalCode))) return { code, errno: Number(originalCode) }
  return { code: originalCode ?? code, errno }
}

function isPassing(error: Described): boolean {
  const { code, errno } = databaseCodesOf(error)
  const { name, sqlState, message } = error
  if (typeof errno === 'number' && NUMBERS.has(errno)) return true
  if (isPassingState(code) || isPassingState(sqlState)) return true
  if (name === 'KnexTimeoutError') return true
  if (typeof code === 'string') return DISCONNECTED.has(code) || PRISMA.has(code)
  return typeof message === 'string' && DISCONNECTED_MESSAGE.test(message)
}

function isPassingState(state: unknown): boolean {
  return typeof state === 'string' && state.length === 5 && (STATES.has(state) || CLASSES.has(state.slice(0, 2)))
}
