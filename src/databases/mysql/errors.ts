import { toError } from '../../base/index.ts'
import type { ErrorClassifier } from '../sql/index.ts'
import { isRetryable, ResourceMisconfiguredError, ResourceUnavailableError } from '../sql/index.ts'

/** The server's error numbers that Concordat interprets. */
export const Errno = {
  /** XAER_NOTA: unknown xid; in MariaDB also a prepared one whose session is still connected. */
  unknownXid: 1397,
  /** XA_RBROLLBACK: it was rolled back, or (COMMIT of a branch whose owner is gone) it had written nothing. */
  rolledBack: 1402,
  /** XAER_RMFAIL: not allowed in the branch's current state; the message names the state. */
  wrongState: 1399,
  /** XA_RBTIMEOUT, XA_RBDEADLOCK: it was rolled back before. */
  rolledBackByTimeout: 1613,
  rolledBackByDeadlock: 1614,
  noSuchTable: 1146,
  /** A warning: changes to a non-transactional table could not be rolled back. */
  incompleteRollback: 1196,
  /** XA RECOVER needs XA_RECOVER_ADMIN (MySQL 8). */
  recoverRefused: 1401,
} as const

/** Errors at login: user, password, host or database are refused. */
const REFUSED = new Set([1044, 1045, 1049, 1130, 1698, 3118])
/** The server ends the connection: it shuts down, or killed the session. The last statement may have taken effect. */
const CONNECTION_ENDED = new Set([1053, 1077, 1079, 1152, 1159, 1161, 1184, 1317, 1927, 3169, 4031])

/**
 * The server is read-only: ER_OPTION_PREVENTS_STATEMENT, ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION, ER_READ_ONLY_MODE.
 * After a switchover the former primary keeps its connections, while its address resolves to the new primary.
 */
const READ_ONLY: ReadonlySet<number> = new Set([1290, 1792, 1836])
/** A privilege is missing: for a database, a table, a column, the whole server, or XA RECOVER. */
const DENIED: ReadonlySet<number> = new Set([1044, 1142, 1143, 1227, Errno.recoverRefused])
/** The table or database does not exist, or none is selected. */
const MISSING: ReadonlySet<number> = new Set([Errno.noSuchTable, 1049, 1046])
/**
 * Answers to a COMMIT that come before it begins: the branch was rolled back earlier, the server is read-only, or the
 * wait for a backup's lock took too long. All other errors, even XAER_RMERR (1401) and XA_RBROLLBACK (1402), may come
 * after a part of the work.
 */
const BEFORE_COMMIT: ReadonlySet<number> = new Set([
  Errno.rolledBackByTimeout,
  Errno.rolledBackByDeadlock,
  1205,
  ...READ_ONLY,
])

/** The states of an XA transaction that exists. `lc_messages` translates only the sentence around them. */
const OPEN_STATE = /ACTIVE|IDLE|PREPARED|ROLLBACK ONLY/

/** The server's error number, or undefined when the connection failed. */
export function errnoOf(error: unknown): number | undefined {
  const { errno, sqlState, fatal } = (error ?? {}) as { errno?: unknown; sqlState?: unknown; fatal?: unknown }
  return typeof errno === 'number' && typeof sqlState === 'string' && fatal !== true ? errno : undefined
}

/** Whether the error proves that the statement had no effect. */
export function isRefusal(error: unknown): boolean {
  const errno = errnoOf(error)
  return errno !== undefined && !CONNECTION_ENDED.has(errno)
}

/**
 * Whether rolling back to a savepoint undoes everything that an error did. Not so for deadlocks and lock timeouts:
 * depending on its settings, the server has rolled back one statement or everything.
 */
export function isRecoverable(error: Error): boolean {
  return !isRetryable(error)
}

/** Whether the error is about data, a constraint or the statement's text. These never roll back a whole transaction. */
export function failsOnlyStatement(error: unknown): boolean {
  return /^(?:2[123]|4[25])/.test(String((error as { sqlState?: unknown }).sqlState))
}

/** Whether the answer to a COMMIT proves that nothing was committed. */
export function provesNoCommit(error: unknown): boolean {
  const errno = errnoOf(error)
  // A branch that no longer exists was ended by a statement of the application, and may be committed.
  if (errno === Errno.wrongState) return OPEN_STATE.test(toError(error).message)
  return errno !== undefined && BEFORE_COMMIT.has(errno)
}

/** Whether the driver has given up on a statement because of its option `timeout`. The server still runs it. */
export function isStillRunning(error: unknown): boolean {
  return (error as { code?: unknown } | undefined)?.code === 'PROTOCOL_SEQUENCE_TIMEOUT'
}

/** Whether the session may return to its pool after this error of a statement outside a transaction. */
export function keepsSession(error: unknown): boolean {
  return isRefusal(error) && !isReadOnly(error)
}

export function isReadOnly(error: unknown): boolean {
  return READ_ONLY.has(errnoOf(error) ?? 0)
}

/**
 * Whether a privilege is missing. A session reads most privileges when it opens, so a later GRANT needs a new session.
 */
export function isDenied(error: unknown): boolean {
  return DENIED.has(errnoOf(error) ?? 0)
}

/** Whether the table does not exist for this user: it is missing, or hidden. */
export function isInaccessible(error: unknown): boolean {
  return isDenied(error) || MISSING.has(errnoOf(error) ?? 0)
}

export const RECOVER_REFUSED =
  'the user may not run XA RECOVER, so branches left behind can\'t be found. Run "GRANT XA_RECOVER_ADMIN ON *.* TO …".'

/** See `ErrorClassifier.explainAccess`. */
export function explainAccess(resource: string, thrown: unknown): Error {
  const cause = toError(thrown)
  const { errno, code } = thrown as { errno?: unknown; code?: unknown }
  // Newer versions of mysql2 send a password to MySQL only over TLS, or with an option that the message names.
  if (code === 'PUBLIC_KEY_RETRIEVAL_NOT_ALLOWED')
    return new ResourceMisconfiguredError(resource, cause.message, { cause })
  if (typeof errno === 'number' && REFUSED.has(errno)) {
    return new ResourceMisconfiguredError(resource, `it refuses the user or the database name: ${cause.message}`, {
      cause,
    })
  }
  if (errno === Errno.recoverRefused) {
    return new ResourceMisconfiguredError(resource, RECOVER_REFUSED, { cause })
  }
  return new ResourceUnavailableError(resource, cause.message, { cause })
}

export const MYSQL_ERRORS: ErrorClassifier = { isRefusal, provesNoCommit, explainAccess }
