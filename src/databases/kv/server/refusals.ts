import { CodecError, ConcordatError, type Txid } from '../../../base/index.ts'
import type { AbortVote } from '../engine/vote.ts'
import type { KvRefusal } from '../wire/index.ts'

/** Converts an error to the answer for the client. */
export function refusalOfError(thrown: unknown): KvRefusal {
  if (thrown instanceof CodecError) {
    const message = `the participant can't read the request (${thrown.message}), so nothing was changed. Check that it runs the same release`
    return { kind: 'refused', code: 'KV_INVALID', message, retryable: false }
  }
  if (thrown instanceof ConcordatError) {
    return { kind: 'refused', code: thrown.code, message: thrown.message, retryable: thrown.retryable }
  }
  const message = `the participant failed: ${thrown instanceof Error ? thrown.message : String(thrown)}. Its log says more`
  return { kind: 'refused', code: 'INTERNAL', message, retryable: false }
}

/** The participant has reached a limit. */
export function busyRefusal(what: string): KvRefusal {
  const message = `the key-value store refuses new work now: ${what}. Nothing was changed. Try again later`
  return { kind: 'refused', code: 'KV_BUSY', message, retryable: true }
}

/** The branch is not open on this connection. */
export function branchNotOpen(txid: Txid, why: string | undefined): KvRefusal {
  const message = `the participant has no open branch of ${txid} on this connection: ${why ?? 'it has ended, or was lost in a restart'}. Nothing was changed. Begin a new transaction`
  return { kind: 'refused', code: 'KV_BRANCH_LOST', message, retryable: true }
}

/** Converts a vote to abort to an error that says whether a retry may help. */
export function refusalOfVote({ reason, message }: AbortVote): KvRefusal {
  switch (reason) {
    case 'notBelowZero':
    case 'compareAndSet':
    case 'unique':
      return { kind: 'refused', code: 'KV_CONSTRAINT', message, retryable: false }
    case 'tooLarge':
      return { kind: 'refused', code: 'KV_BRANCH_TOO_LARGE', message, retryable: false }
    case 'diskFull':
      return { kind: 'refused', code: 'KV_BUSY', message, retryable: true }
    case 'poisoned':
    case 'busy':
      return { kind: 'refused', code: 'KV_BRANCH_ENDED', message, retryable: false }
    default:
      return { kind: 'refused', code: 'KV_BRANCH_LOST', message, retryable: true }
  }
}
