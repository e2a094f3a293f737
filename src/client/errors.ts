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
  /** The commit request reached no coordinator, or the transaction held up others while it waited because of a server that is down. */
  | 'unavailable'
  /** The callback did not await a call, so only a part of its work may be done. */
  | 'notAwaited'
  /** It was the youngest transaction in a deadlock over several databases. Run it again. */
  | 'deadlock'
  /** A call to a service that joins failed, or its outcome is unknown. */
  | 'callFailed'
  /** It still ran when `close()` stopped waiting. */
  | 'closed'

export const UNREPORTED_WORK = 'a service without the middleware may have committed by itself'

/** The properties of a `TransactionAbortedError`. */
export interface TransactionAbortedDetails {
  readonly txid: Txid
  readonly reason: TransactionAbortReason
  /** The database or service that caused the abort, if one did. */
  readonly participant?: string | undefined
  /** Whether the same transaction may succeed later. */
  readonly retryable: boolean
  readonly cause?: unknown
  /** @internal A call has succeeded without a report. */
  readonly hasUnreportedCall?: boolean
}

/** The transaction was rolled back everywhere. `reason`, `participant` and `cause` say why; `retryable`, whether to run it again. */
export class TransactionAbortedError extends ConcordatError {
  readonly code = 'TXN_ABORTED'
  readonly txid: Txid
  readonly reason: TransactionAbortReason
  readonly participant: string | undefined
  override readonly retryable: boolean
  readonly #what: string

  constructor(what: string, details: TransactionAbortedDetails) {
    const next = details.retryable ? 'it is safe to run it again' : 'running it again unchanged would not help'
    const left = details.hasUnreportedCall ? `, but ${UNREPORTED_WORK}` : ' and left nothing behind'
    super(`transaction ${details.txid} was aborted${left}: ${what}; ${next}`, causeOf(details.cause))
    this.txid = details.txid
    this.reason = details.reason
    this.participant = details.participant
    this.retryable = details.retryable
    this.#what = what
  }

  /** @internal The part of the message that names the cause. */
  get what(): string {
    return this.#what
  }
}

const ASK_OUTCOME = 'ask outcome() with its txid before you run it again'

/**
 * The transaction may be committed or aborted (P8). With a `key`, call again: then this error is `retryable`. Otherwise don't run it again
 * unless `concordat.outcome(txid)` returns `aborted`.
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
      `the outcome of transaction ${txid} is not known yet: ${what}; it may be committed or aborted, so ${ASK_OUTCOME}`,
      causeOf(options?.cause),
    )
    this.txid = txid
    this.participant = options?.participant
  }

  /** @internal The transaction has a key, so it is safe to repeat. */
  noteKey(): void {
    const advise = (text = ''): string => text.replace(ASK_OUTCOME, 'call again with the same key')
    Object.assign(this, { retryable: true, stack: advise(this.stack), message: advise(this.message) })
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

  /** @param cause why the transaction was aborted, if it was */
  constructor(txid: Txid, cause?: Error) {
    const why = cause && `, because it was aborted: ${cause.message}`
    const advice =
      '; use it only inside its callback, and await every call (to run code outside of the transaction, use outside())'
    super(`transaction ${txid} has ended and takes no more work${why ?? advice}`, cause && { cause })
    this.txid = txid
  }
}

/** A call that needs a transaction was made outside of one. Nothing was done. */
export class TransactionRequiredError extends ConcordatError {
  readonly code = 'TXN_REQUIRED'

  constructor(what: string) {
    super(`${what} needs a transaction; call it inside the callback of concordat.transaction()`)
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

  /** @param method a method that must not run in a transaction, if that is the reason */
  constructor(txid: Txid, method?: string) {
    super(
      method === undefined
        ? `transaction() was called within transaction ${txid}; work in that one instead (currentTransaction()), or begin one of its own with outside(() => concordat.transaction(…))`
        : `${method} has the propagation "never", but was called within transaction ${txid}; call it after that one, or in outside()`,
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

/** The key belongs to a committed transaction with another fingerprint. The callback was not run. */
export class KeyReusedError extends ConcordatError {
  readonly code = 'KEY_REUSED'

  constructor() {
    super('this idempotency key was used for a request with another fingerprint; use a new key for each request')
  }
}

/** Another call with the same key had not ended within `timeoutMs`. It may still commit. */
export class KeyPendingError extends ConcordatError {
  readonly code = 'KEY_PENDING'
  override readonly retryable = true

  constructor(home: string, timeoutMs: number, cause?: unknown) {
    super(
      `this idempotency key in "${home}" was not free within ${timeoutMs} ms: another call with it may be running, in doubt or committed; call again with the same key`,
      causeOf(cause),
    )
  }
}

/** The result of a transaction with a key can't be stored. The transaction was rolled back. */
export class KeyResultError extends ConcordatError {
  readonly code = 'KEY_RESULT_INVALID'

  constructor(what: string, advice: string) {
    super(`the transaction was rolled back, because its result can't be stored with its key: ${what}; ${advice}`)
  }
}

/** This `Concordat` is closed or closing, and takes no new transactions. */
export class ConcordatClosedError extends ConcordatError {
  readonly code = 'CONCORDAT_CLOSED'

  constructor() {
    super('this Concordat is closed and takes no new transactions; create a new one')
  }
}

export function storeNeedsCoordinators(): UnsupportedTransactionError {
  return new UnsupportedTransactionError(
    "a key-value store can't take part in a transaction that a database decides, because it needs coordinators to ask. Use a saga, or replace the option decideIn by coordinators",
  )
}

/** @param name undefined if the application lists no service at all */
export function unlistedService(name = 'stock'): string {
  return `add service('${name}', { url }) to the resources of the Concordat that begins the transaction, so that it can end the service's branches`
}

function causeOf(cause: unknown): ErrorOptions | undefined {
  return cause === undefined ? undefined : { cause }
}
