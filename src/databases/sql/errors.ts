import { ConcordatError, type Gid, withCauses } from '../../base/index.ts'

/**
 * The database or service can't be reached, or is temporarily refusing requests. This call decided nothing; try again.
 */
export class ResourceUnavailableError extends ConcordatError {
  readonly code = 'RESOURCE_UNAVAILABLE'
  override readonly retryable = true
  readonly resource: string

  /** @param options `kind`: what is not available; a database by default */
  constructor(resource: string, what: string, options?: ErrorOptions & { readonly kind?: 'database' | 'service' }) {
    super(`${options?.kind ?? 'database'} "${resource}" is not available: ${what}`, options)
    this.resource = resource
  }
}

/** The database's settings, version or privileges rule out transactions. An operator must change them. */
export class ResourceMisconfiguredError extends ConcordatError {
  readonly code = 'RESOURCE_MISCONFIGURED'
  readonly resource: string

  constructor(resource: string, what: string, options?: ErrorOptions & { readonly kind?: 'service' }) {
    super(`${options?.kind ?? 'database'} "${resource}" can't take part in transactions: ${what}`, options)
    this.resource = resource
  }
}

/**
 * The database has no room for another prepared branch (PostgreSQL: max_prepared_transactions). The branch was rolled
 * back.
 */
export class ResourceExhaustedError extends ConcordatError {
  readonly code = 'RESOURCE_EXHAUSTED'
  override readonly retryable = true
}

/**
 * The driver that a resource needs is not installed, has an unknown shape, or is configured so that it can't be used.
 */
export class DriverMissingError extends ConcordatError {
  readonly code = 'DRIVER_MISSING'
}

/** A branch, or its session, was used after the branch had ended. Nothing was sent to the database. */
export class BranchEndedError extends ConcordatError {
  readonly code = 'BRANCH_ENDED'
  readonly gid: Gid

  constructor(gid: Gid) {
    super(
      `branch ${gid} has ended; its session can't be used any more. Use a new transaction, or the pool in outside(() => …).`,
    )
    this.gid = gid
  }
}

/** The database rolled the branch back; see `cause`. */
export class BranchAbortedError extends ConcordatError {
  readonly code = 'BRANCH_ABORTED'
  readonly gid: Gid

  constructor(gid: Gid, options?: ErrorOptions) {
    super(`branch ${gid} was rolled back; none of its changes remain`, options)
    this.gid = gid
  }
}

/** The connection was lost while the branch committed in one phase: it may be committed or not. */
export class BranchOutcomeUnknownError extends ConcordatError {
  readonly code = 'BRANCH_OUTCOME_UNKNOWN'
  readonly gid: Gid

  constructor(gid: Gid, options?: ErrorOptions) {
    super(`it is not known whether branch ${gid} was committed; look for its changes in the database`, options)
    this.gid = gid
  }
}

/**
 * A statement that would end the branch, or release its session, was refused. Nothing was sent. The branch can only
 * abort.
 */
export class BranchStatementRefusedError extends ConcordatError {
  readonly code = 'BRANCH_STATEMENT_REFUSED'

  constructor(what: string) {
    super(
      `${what} is refused inside a branch: concordat begins, ends and releases it, together with the other branches`,
    )
  }
}

/**
 * The database's transaction was ended or replaced during the branch (by a COMMIT within a multi-statement string, or a
 * cancelled BEGIN). Work done before that may be committed, whatever the transaction's outcome.
 */
export class BranchEscapedError extends ConcordatError {
  readonly code = 'BRANCH_ESCAPED'
  readonly gid: Gid
  /** The name of the database. A participant's journal has none. */
  readonly resource: string | undefined
  /** The names of all databases in which the transaction escaped. `resource` is the first. */
  readonly resources: readonly string[]

  constructor(gid: Gid, { resource, advice, all, ...options }: EscapeDetails = {}) {
    const where = resource === undefined ? '' : ` in "${resource}"`
    super(
      all?.map(({ message }) => message).join(' Also, ') ??
        `the work of branch ${gid}${where} did not stay in its database transaction, so parts of it may be committed already. ` +
          (advice ?? 'Look for COMMIT, ROLLBACK or cancelled statements in the application.'),
      options,
    )
    this.gid = gid
    this.resources = all?.flatMap(({ resources }) => resources) ?? (resource === undefined ? [] : [resource])
    this.resource = this.resources[0]
  }
}

/** The advice after MySQL's or MariaDB's warning 1196. */
export const INCOMPLETE_ROLLBACK =
  'The server could not roll back its changes to a non-transactional table (warning 1196), so those have stayed. ' +
  'Look for a trigger, a routine or a view that writes to a MyISAM, Aria or MEMORY table, and convert that table to InnoDB.'

/** The advice if no rollback could give that warning. */
export const UNREPORTED_ROLLBACK =
  'Its connection was lost, and its statements may lead to a non-transactional table, whose changes no rollback undoes. ' +
  'Look for a trigger, a routine or a view that uses a MyISAM, Aria or MEMORY table, and convert that table to InnoDB.'

interface EscapeDetails extends ErrorOptions {
  readonly resource?: string
  /** What has stayed and what to do, if the cause is known. */
  readonly advice?: string
  /** For the error of a whole transaction: the escapes of its branches. */
  readonly all?: readonly BranchEscapedError[]
}

/** Finds an escape in an error or its causes. It compares the code, because a process may have two copies of this package. */
export function escapeIn(thrown: unknown): BranchEscapedError | undefined {
  return [...withCauses(thrown)].find(
    (error): error is BranchEscapedError => 'code' in error && error.code === 'BRANCH_ESCAPED',
  )
}

/**
 * The branch used something that the database can't prepare (a temporary table, LISTEN, NOTIFY …). It was rolled back.
 */
export class BranchNotPreparableError extends ConcordatError {
  readonly code = 'BRANCH_NOT_PREPARABLE'
  readonly gid: Gid

  constructor(gid: Gid, what: string, options?: ErrorOptions) {
    super(`branch ${gid} can't be prepared: ${what}`, options)
    this.gid = gid
  }
}

/**
 * A statement waited too long for a nested transaction of the same branch to end. Nothing was sent. Usually the
 * statement is inside that nested transaction, but was sent through the pool instead of the transaction's own handle.
 */
export class NestedTransactionOpenError extends ConcordatError {
  readonly code = 'BRANCH_NESTED_OPEN'
  readonly resource: string

  constructor(resource: string, waitedMs: number) {
    super(
      `database "${resource}": another nested transaction is open in this branch, and did not end within ${waitedMs} ms. ` +
        'Inside a nested transaction, which includes the hooks of save() or findOrCreate(), use its own handle; outside of it, await its end first.',
    )
    this.resource = resource
  }
}

/** A connection that was lent inside a transaction was used after its release. Nothing was sent. */
export class ConnectionReleasedError extends ConcordatError {
  readonly code = 'CONNECTION_RELEASED'
  readonly resource: string

  constructor(resource: string) {
    super(
      `this connection to database "${resource}" was released and can't be used any more; take a new one. ` +
        'If you still hold it, a library has called you back in the context of an earlier transaction: wrap the callback in AsyncResource.bind().',
    )
    this.resource = resource
  }
}

/** A call or a configuration was refused, because its work would not commit or roll back with its transaction. */
export class UnsafeCallError extends ConcordatError {
  readonly code = 'UNSAFE_CALL'
}
