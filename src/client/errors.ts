import { ConcordatError, type Txid } from '../base/index.ts'
import type { AbortReason, Refusal, RefusalCode } from '../protocol/index.ts'

export { InvalidOptionsError } from '../base/index.ts'

/** Why a transaction was aborted: one of the coordinators' reasons, or one of the client's. */
export type TransactionAbortReason =
  | AbortReason
  /** The caller's `signal` fired before the commit request. */
  | 'cancelled'
  /** The coordinators refused the commit request; `cause` says why. */
  | 'refused'
  /** The commit request reached no coordinator, so everything was rolled back. */
  | 'unavailable'
  /** The callback did not await a call, so only a part of its work may be done. */
  | 'notAwaited'
  /** It was the youngest transaction in a deadlock over several databases. Run it again. */
  | 'deadlock'
  /** A call to a service that joins failed, or its outcome is unknown. */
  | 'callFailed'
  /** It still ran when `close()` stopped waiting. */
  | 'closed'

/** The properties of a `TransactionAbortedError`. */
export interface TransactionAbortedDetails {
  readonly txid: Txid
  readonly reason: TransactionAbortReason
  /** The database or service that caused the abort, if one did. */
  readonly participant?: string | undefined
  /** Whether the same transaction may succeed later. */
  readonly retryable: boolean
  readonly cause?: unknown
}

/** The transaction was rolled back everywhere. `reason`, `participant` and `cause` say why; `retryable`, whether to run it again. */
export class TransactionAbortedError extends ConcordatError {
  readonly code = 'TXN_ABORTED'
  readonly txid: Txid
  readonly reason: TransactionAbortReason
  readonly participant: string | undefined
  override readonly retryable: boolean

  constructor(what: string, details: TransactionAbortedDetails) {
    const next = details.retryable ? 'it is safe to run it again' : 'running it again unchanged would not help'
    super(`transaction ${details.txid} was aborted and left nothing behind: ${what}; ${next}`, causeOf(details.cause))
    this.txid = details.txid
    this.reason = details.reason
    this.participant = details.participant
    this.retryable = details.retryable
  }
}

/**
 * The transaction may be committed or aborted (P8). Don't run it again unless `concordat.outcome(txid)` returns `aborted`.
 */
export class OutcomeUnknownError extends ConcordatError {
  readonly code = 'TXN_OUTCOME_UNKNOWN'
  readonly txid: Txid
  /**
   * The only database of the transaction, if it had a single one. Such a transaction leaves no record, so only `outcome()` of the
   * same `Concordat` may know more than `unknown`.
   */
  readonly participant: string | undefined

  constructor(txid: Txid, what: string, options?: { readonly cause?: unknown; readonly participant?: string }) {
    super(
      `the outcome of transaction ${txid} is not known yet: ${what}; it may be committed or aborted, so ask outcome() with its txid before you run it again`,
      causeOf(options?.cause),
    )
    this.txid = txid
    this.participant = options?.participant
  }
}

/** No coordinator answered in time. No transaction was started or decided. */
export class CoordinatorUnavailableError extends ConcordatError {
  readonly code = 'COORDINATOR_UNAVAILABLE'
  override readonly retryable = true
}

/** A coordinator refused the request. `refusal` is the reason's code. */
export class RequestRefusedError extends ConcordatError {
  readonly code = 'REQUEST_REFUSED'
  readonly refusal: RefusalCode
  override readonly retryable: boolean

  constructor(refusal: Refusal) {
    super(`the coordinators refused the request with ${refusal.code}: ${refusal.message}`)
    this.refusal = refusal.code
    this.retryable = refusal.retryable
  }
}

/** A call came after the end of its transaction. Usually a promise in the callback was not awaited. */
export class TransactionEndedError extends ConcordatError {
  readonly code = 'TXN_ENDED'
  readonly txid: Txid

  constructor(txid: Txid) {
    super(
      `transaction ${txid} has ended and takes no more work; use it only inside its callback, and await every call (to run code outside of the transaction, use outside())`,
    )
    this.txid = txid
  }
}

/**
 * `transaction()` was called inside the callback of another transaction. The inner one would stay committed if the outer one rolled back,
 * and it could wait for the outer one's locks for ever. Nothing was done.
 */
export class NestedTransactionError extends ConcordatError {
  readonly code = 'TXN_NESTED'
  /** The outer transaction. */
  readonly txid: Txid

  constructor(txid: Txid) {
    super(
      `transaction() was called within transaction ${txid}; work in that one instead (currentTransaction()), or begin one of its own with outside(() => concordat.transaction(…))`,
    )
    this.txid = txid
  }
}

/** The transaction needs more than 64 branches. It can only abort. */
export class TooManyBranchesError extends ConcordatError {
  readonly code = 'TXN_TOO_MANY_BRANCHES'
}

/** The call or the transaction needs something that this `Concordat` lacks. Nothing was prepared. The message says what to do. */
export class UnsupportedTransactionError extends ConcordatError {
  readonly code = 'TXN_UNSUPPORTED'
}

/** This `Concordat` is closed or closing, and takes no new transactions. */
export class ConcordatClosedError extends ConcordatError {
  readonly code = 'CONCORDAT_CLOSED'

  constructor() {
    super('this Concordat is closed and takes no new transactions; create a new one')
  }
}

/** @param participant for example `a service` */
export function needsCoordinators(participant: string): UnsupportedTransactionError {
  return new UnsupportedTransactionError(
    `${participant} can't take part in a transaction that a database decides, because it needs coordinators to ask. Use a saga, or replace the option decideIn by coordinators`,
  )
}

function causeOf(cause: unknown): ErrorOptions | undefined {
  return cause === undefined ? undefined : { cause }
}
