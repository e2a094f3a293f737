import type { Txid } from '../base/index.ts'
import { TransactionAbortedError } from './errors.ts'

/** Work that the callback did not await. */
export interface Unawaited {
  /**
   * - `running`: a statement still ran at the end.
   * - `unsent`: a statement was never sent, because its driver sends it only when it is awaited.
   * - `unflushed`: an ORM has a change to write, and was not flushed.
   * - `rejected`: a promise was rejected, and no code handled it.
   * - `calling`: a call to a service had no answer.
   */
  readonly kind: 'running' | 'unsent' | 'unflushed' | 'rejected' | 'calling'
  /** The resource, when one is known. */
  readonly participant: string | undefined
  /** The file and line at which it began, in brackets; empty when they are unknown. */
  readonly place?: string
  readonly cause?: Error
}

/** The transaction can't commit, because only a part of its work may be done. */
export function notAwaited(txid: Txid, unawaited: Unawaited): TransactionAbortedError {
  const { participant, cause } = unawaited
  const what = `${whatWasLeft(unawaited)} when the callback ended; await everything that belongs to the transaction`
  return new TransactionAbortedError(what, { txid, reason: 'notAwaited', participant, retryable: false, cause })
}

/** For example `a statement was still running in "flights" (/app/book.js:12:5)`. */
export function whatWasLeft({ kind, participant, place = '', cause }: Unawaited): string {
  switch (kind) {
    case 'running':
      return `a statement was still running in "${participant}"${place}`
    case 'unsent':
      return `a statement for "${participant}" was made and never sent${place}`
    case 'unflushed':
      return `an EntityManager of "${participant}" still needed flush() (for display-only changes, call em.clear() or load with disableIdentityMap)`
    case 'rejected':
      return `a promise was rejected with "${cause?.message}"${place}, which no code had awaited`
    case 'calling':
      return `a call to a service had no answer yet${place}`
  }
}
