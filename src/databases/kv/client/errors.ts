import { ConcordatError, type Txid } from '../../../base/index.ts'
import type { KvRefusal } from '../wire/index.ts'

/**
 * A key-value store refused a call or could not be reached. docs/reference/errors.md explains each `code`;
 * `retryable` says whether to run the transaction again.
 */
export class KvError extends ConcordatError {
  readonly code: string
  override readonly retryable: boolean
  /** The participant's name. */
  readonly participant: string
  /** The transaction, if the call belonged to one. */
  readonly txid: Txid | undefined

  constructor(
    participant: string,
    { code, message, retryable }: Omit<KvRefusal, 'kind'>,
    options: ErrorOptions & { readonly txid?: Txid | undefined } = {},
  ) {
    super(message, options)
    this.code = code
    this.retryable = retryable
    this.participant = participant
    this.txid = options.txid
  }
}

/** The participant could not be reached, so nothing was changed. */
export function unavailable(participant: string, address: string, why: string, cause?: unknown): KvError {
  const message = `the key-value store ${participant === '' ? '' : `${participant} `}at ${address} can't be reached (${why}). Nothing was changed. Check that it runs and that the address is right`
  // Not retryable after a wrong name, cluster or certificate.
  const { retryable = true } = (cause ?? {}) as { readonly retryable?: boolean }
  return new KvError(participant, { code: 'KV_UNAVAILABLE', message, retryable }, { cause })
}

/** The application has closed the store. */
export function closed(participant: string): KvError {
  const message = `the store ${participant} was closed, so nothing was changed. Create a new one with kv()`
  return new KvError(participant, { code: 'KV_CLOSED', message, retryable: false })
}

/** The branch was rolled back because its connection ended. */
export function branchLost(participant: string, txid: Txid, cause: unknown): KvError {
  const message = `the connection to the key-value store ${participant} ended, so it rolled back its branch of ${txid}. Run the transaction again`
  return new KvError(participant, { code: 'KV_BRANCH_LOST', message, retryable: true }, { txid, cause })
}

/** The branch accepts no more calls. */
export function branchEnded(participant: string, txid: Txid, why: string, cause?: unknown): KvError {
  const message = `the branch of ${txid} at ${participant} ${why}, so this call changed nothing. Use a branch only inside its callback, and await every call`
  return new KvError(participant, { code: 'KV_BRANCH_ENDED', message, retryable: false }, { txid, cause })
}

/** The answer to a commit was lost. */
export function outcomeUnknown(participant: string, txid: Txid, cause: unknown): KvError {
  const message = `it is unknown whether ${participant} committed ${txid}: its answer was lost, and it could not be reached again in time. Check the keys before you repeat the call`
  return new KvError(participant, { code: 'KV_OUTCOME_UNKNOWN', message, retryable: false }, { txid, cause })
}
