import { type Gid, toError } from '../../base/index.ts'
import type { ErrorClassifier } from '../sql/index.ts'
import {
  BranchNotPreparableError,
  ResourceExhaustedError,
  ResourceMisconfiguredError,
  ResourceUnavailableError,
} from '../sql/index.ts'

/** The SQLSTATE of an error that the server sent. Undefined means that the connection failed. */
export function sqlStateOf(error: unknown): string | undefined {
  const { code, severity } = error as { code?: unknown; severity?: unknown }
  // Node's own EPIPE looks like a SQLSTATE; only the server's errors have a severity.
  return typeof code === 'string' && typeof severity === 'string' ? code : undefined
}

const survived = new WeakSet<object>()

/** Records that ReadyForQuery has followed the error, so its severity was neither FATAL nor PANIC. */
export function noteSurvived(error: Error): Error {
  survived.add(error)
  return error
}

/** Whether the session is known to have outlived the error. `pg` reports the severity in the server's language. */
export function isSurvived(error: unknown): boolean {
  return (error as { severity?: unknown }).severity === 'ERROR' || survived.has(error as object)
}

/**
 * Whether the error proves that the statement had no effect. It does not if the connection broke, nor if the server
 * ended it (class 57: shutdown, terminated, cancelled; 08: connection), because that may come after the work was done,
 * nor for 40003, with which other databases of this protocol report an unknown outcome. PostgreSQL answers a COMMIT
 * with an error only before it has written its record: after that an error stops the whole server.
 */
export function isRefusal(error: unknown): boolean {
  const state = sqlStateOf(error)
  return state !== undefined && isSurvived(error) && !/^(?:57|08|40003)/.test(state)
}

/** The state and the function with which a backend obeys a shutdown or `pg_terminate_backend`. A pooler sends no function. */
export const TERMINATION = { code: '57P01', routine: 'ProcessInterrupts' } as const

/**
 * A backend defers a termination while it commits, and queues the command's tag before it checks for one again. If it is terminated while
 * it waits for a standby, it sends no error at all. So this error means a rollback, unless the tag COMMIT has preceded it.
 */
export function isTermination(error: unknown): boolean {
  const { code, routine } = (error ?? {}) as { code?: unknown; routine?: unknown }
  return code === TERMINATION.code && routine === TERMINATION.routine
}

/** Is no refusal, so its session is closed. The pool's next one may reach the primary. */
export function standbyError(cause?: unknown): Error {
  return new Error('it is a standby or read-only; connect to the primary', { cause })
}

/** Whether the server is read-only. After a switch-over an old session may still lead to the former primary. */
export function isReadOnly(error: unknown): boolean {
  return error !== undefined && sqlStateOf(error) === '25006'
}

/** Converts a failure of PREPARE TRANSACTION into an error that explains it. */
export function explainPrepare(resource: string, gid: Gid, thrown: unknown): Error {
  const cause = toError(thrown)
  switch (sqlStateOf(thrown)) {
    case '55000':
      return new ResourceMisconfiguredError(resource, PREPARED_OFF, { cause })
    case '53200':
      return new ResourceExhaustedError(
        `database "${resource}" has no free slot for a prepared branch (max_prepared_transactions); the branch was rolled back. Raise the setting, or look for prepared transactions that are never ended: SELECT * FROM pg_prepared_xacts.`,
        { cause },
      )
    case '42710':
      return new BranchNotPreparableError(gid, 'its name is taken by another prepared transaction', { cause })
    case '0A000':
      return new BranchNotPreparableError(
        gid,
        `PostgreSQL says "${cause.message}". Keep temporary tables, foreign tables, LISTEN, NOTIFY, WITH HOLD cursors and exported snapshots out of it.${/NOTIFY/.test(cause.message) ? ' Send notifications through the outbox.' : ''}`,
        { cause },
      )
    default:
      return cause
  }
}

export const PREPARED_OFF =
  'its setting max_prepared_transactions is 0, which is the default. Set it to the number of concurrent transactions ' +
  '(64 for example) in postgresql.conf and restart PostgreSQL; standbys need at least the same value.'

/** See `ErrorClassifier.explainAccess`. */
export function explainAccess(resource: string, thrown: unknown): Error {
  const cause = toError(thrown)
  const state = sqlStateOf(thrown) ?? ''
  if (state.startsWith('28') || state === '3D000') {
    return new ResourceMisconfiguredError(resource, `it refuses the user or the database name: ${cause.message}`, {
      cause,
    })
  }
  if (state === '42501') {
    return new ResourceMisconfiguredError(
      resource,
      `the user may not do this: ${cause.message}. Prepared branches are ended by the user that prepared them, by its members, or by a superuser: GRANT that user to this one.`,
      { cause },
    )
  }
  if (state === '0A000') {
    return new ResourceMisconfiguredError(
      resource,
      `the branch belongs to another database of the same server (${cause.message}); connect to that one.`,
      { cause },
    )
  }
  return new ResourceUnavailableError(resource, cause.message, { cause })
}

export const POSTGRES_ERRORS: ErrorClassifier = { isRefusal, provesNoCommit: isRefusal, explainAccess }

/** Whether the session may return to its pool after this error of a statement outside a transaction. */
export function keepsSession(error: unknown): boolean {
  return isSurvived(error) && !isReadOnly(error)
}
