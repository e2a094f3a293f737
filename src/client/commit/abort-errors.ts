import { type Txid, toError } from '../../base/index.ts'
import type { KvError } from '../../databases/kv/index.ts'
import { escapeIn, isRetryable } from '../../databases/sql/index.ts'
import type { Outcome, Refusal } from '../../protocol/index.ts'
import {
  CoordinatorUnavailableError,
  RequestRefusedError,
  TransactionAbortedError,
  type TransactionAbortReason,
} from '../errors.ts'

/** A branch can't commit. */
export function votedAbort(txid: Txid, participant: string, cause: unknown): Error {
  // Part of its work may have committed, and TXN_ABORTED promises that nothing has.
  const escaped = escapeIn(cause)
  if (escaped !== undefined) return escaped
  const what = `"${participant}" can't commit (${toError(cause).message})`
  return new TransactionAbortedError(what, {
    txid,
    reason: 'votedAbort',
    participant,
    retryable: isRetryable(cause),
    cause,
  })
}

/** The coordinators refused the claim or the commit request, and no attempt of it can take effect. */
export function refusedAbort(txid: Txid, refusal: Refusal): TransactionAbortedError {
  const { code, message, retryable } = refusal
  if (refusal.cause !== undefined) {
    const what = `its txid could not be claimed (${message})`
    return new TransactionAbortedError(what, {
      txid,
      reason: retryable ? 'unavailable' : 'refused',
      retryable,
      cause: refusal.cause,
    })
  }
  if (code === 'NOT_LEADER' || code === 'SHUTTING_DOWN') {
    const what = `no coordinator could be asked to decide (${message})`
    const cause = new CoordinatorUnavailableError(message)
    return new TransactionAbortedError(what, { txid, reason: 'unavailable', retryable: true, cause })
  }
  const what = `the coordinators refused it with ${code} (${message})`
  const cause = new RequestRefusedError(refusal)
  // A new transaction is claimed in the present log, so it is not foreign.
  return new TransactionAbortedError(what, {
    txid,
    reason: 'refused',
    retryable: retryable || code === 'TXN_FOREIGN',
    cause,
  })
}

/** P9: the deciding database is not in the state in which it recorded the claim of the txid. */
export function lostClaimAbort(txid: Txid, participant: string): TransactionAbortedError {
  const what = `"${participant}" has restarted, leads to another server, or has new decision tables since the transaction began`
  return new TransactionAbortedError(what, { txid, reason: 'unavailable', participant, retryable: true })
}

/** A retry would hit these reasons again. The coordinators' other reasons are retryable. */
const PERMANENT: ReadonlySet<TransactionAbortReason> = new Set<TransactionAbortReason>(['requested', 'votedAbort'])

/**
 * The coordinators decided to abort.
 *
 * @param cause why a key-value store voted abort; its vote does not say
 */
export function decidedAbort(
  txid: Txid,
  { reason, participant }: Outcome & { kind: 'aborted' },
  cause: KvError | undefined,
): TransactionAbortedError {
  const by = participant === undefined ? '' : ` because of "${participant}"`
  const why = cause === undefined ? '' : `: ${cause.message}`
  const how = reason === 'unreachable' ? 'unreachable, or a transient failure while it prepared' : reason
  const what = `the coordinators aborted it${by} (${how})${why}`
  const retryable = cause?.retryable ?? !PERMANENT.has(reason)
  return new TransactionAbortedError(what, { txid, reason, participant, retryable, cause })
}
