import { ConcordatError, withCauses } from '../../base/index.ts'

/**
 * SQLSTATEs, and classes of them, after which a retry may succeed: conflicts, timeouts, and failures of the server or
 * the network. Class 08 is connection exception, 53 is insufficient resources. MySQL's errors have SQLSTATEs as well.
 */
const CLASSES = new Set(['08', '53'])
const STATES = new Set([
  // Serialization failure, deadlock, rolled back or of unknown completion, lock not available.
  ...['40000', '40001', '40003', '40P01', '55P03'],
  // Cancelled by a timeout or a user; timeouts that end the session.
  ...['57014', '57P05', '25P03', '25P04'],
  // The server shuts down, has crashed, or starts.
  ...['57P01', '57P02', '57P03'],
  // The server has become a standby. The next session leads to the new primary.
  '25006',
])

/** The equivalent error numbers of MySQL and MariaDB. */
const NUMBERS = new Set([
  // Lock wait time-out, deadlock, and the XA answers for both; lock table full, NOWAIT; row or table definition changed
  // since it was read.
  ...[1205, 1213, 1613, 1614, 1206, 3572, 1020, 1412],
  // Too many connections, for the server or the user; a Galera node that is not ready.
  ...[1040, 1203, 1226, 1047],
  // Cancelled by a timeout or a user.
  ...[1317, 1969, 3024],
  // The server shuts down, or has closed or killed the session; the connection broke.
  ...[1053, 1077, 1079, 1080, 1152, 1158, 1159, 1160, 1161, 1184, 1927, 3169, 4031, 2002, 2003, 2006, 2013, 2055],
  // The server has become read-only: after a switchover, the old primary.
  ...[1290, 1792, 1836],
  // Group replication rolled it back while it committed.
  3101,
])

/** Error codes of Node and the drivers for a failed or lost connection. */
const DISCONNECTED = new Set(
  (
    'ECONNRESET ECONNREFUSED ECONNABORTED EPIPE ETIMEDOUT EHOSTUNREACH EHOSTDOWN ENETUNREACH ENETDOWN ENOTFOUND EAI_AGAIN ' +
    'CONNECTION_CLOSED CONNECTION_ENDED CONNECTION_DESTROYED CONNECT_TIMEOUT ' +
    'PROTOCOL_CONNECTION_LOST PROTOCOL_SEQUENCE_TIMEOUT'
  ).split(' '),
)

/**
 * Prisma's codes for: server unreachable, timed out (twice), connection closed, pool exhausted, write conflict, too
 * many connections.
 */
const PRISMA = new Set(['P1001', 'P1002', 'P1008', 'P1017', 'P2024', 'P2034', 'P2037'])

/** MongoDB's labels for a conflict, an election or a lost connection in a transaction, and for an overloaded server. */
const MONGODB = new Set(['TransientTransactionError', 'RetryableError'])

/** Messages for a failed or lost connection, from drivers that set no code. */
const DISCONNECTED_MESSAGE =
  /connection (?:terminated|lost|ended)|(?:connection|client) (?:has encountered|was closed)|in closed state|server closed the connection|timeout exceeded when trying to connect|query read timeout|timeout expired/i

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
  /** MongoDB's. */
  readonly errorLabels?: unknown
}

/**
 * Whether retrying the transaction unchanged may succeed after this error, for any statement, database and driver. Also
 * checks the error's causes.
 */
export function isRetryable(thrown: unknown): boolean {
  return [...withCauses(thrown)].some((error: Described) => error.retryable === true || isTransient(error))
}

/**
 * Sets the property `retryable` on an error of a driver or an ORM. The object stays the same, so `code`, `constraint`
 * and `instanceof` keep working. Errors that have the property already, or are frozen, are unchanged.
 *
 * @param first the error that poisoned the branch: if it is retryable, so are the errors that follow from it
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

function isTransient(error: Described): boolean {
  const { code, errno } = databaseCodesOf(error)
  const { name, sqlState, message, errorLabels } = error
  if (typeof errno === 'number' && NUMBERS.has(errno)) return true
  if (isTransientState(code) || isTransientState(sqlState)) return true
  if (name === 'KnexTimeoutError' || name === 'MongoServerSelectionError') return true
  if (Array.isArray(errorLabels) && errorLabels.some((label) => MONGODB.has(label))) return true
  // Prisma's `maxWait`. The code also stands for mistakes, such as a query in a closed transaction.
  if (code === 'P2028') return String(message).includes('Unable to start a transaction')
  if (typeof code === 'string') return DISCONNECTED.has(code) || PRISMA.has(code)
  return typeof message === 'string' && DISCONNECTED_MESSAGE.test(message)
}

function isTransientState(state: unknown): boolean {
  return typeof state === 'string' && state.length === 5 && (STATES.has(state) || CLASSES.has(state.slice(0, 2)))
}
