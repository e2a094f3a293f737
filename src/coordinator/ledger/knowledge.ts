import { type Txid, txidTimeMs } from '../../base/index.ts'
import type { Knowledge, Outcome } from '../../protocol/transaction.ts'
import type { Guard, LogIdentity } from './commands.ts'
import { owns } from './ownership.ts'
import type { LedgerState } from './state.ts'

/** The decision of a finished transaction, with what remains of its branches. */
export interface PastDecision {
  readonly outcome: Outcome
  readonly branchDigest: number
}

/** The decision of a finished transaction; undefined when `txid` is open, unknown or forgotten. */
export function pastDecision(state: LedgerState, txid: Txid): PastDecision | undefined {
  // The map is nearly always empty, and checking its size first avoids hashing the txid.
  const noted = state.noted.size === 0 ? undefined : state.noted.get(txid)
  if (noted?.outcome !== undefined) return { outcome: noted.outcome, branchDigest: noted.branchDigest }
  const entry = state.finished.get(txid)
  if (entry === undefined) return undefined
  return { outcome: state.words.unpack(entry.word), branchDigest: entry.branchDigest }
}

/** True when `txid` was made before the watermark, so that its record may have been forgotten. */
export function isBehindWatermark(state: LedgerState, txid: Txid): boolean {
  return state.watermarkMs > 0 && txidTimeMs(txid) < state.watermarkMs
}

/** True when a lost part of the log may contain the decision of `txid`, and its guard is still set. */
export function isGuarded(state: LedgerState, txid: Txid): boolean {
  return isUndecidedIn(state, state.guard, txid)
}

/** True when a lost part of the log may contain the decision of `txid`, and an operator has lifted the guard since. */
export function isLost(state: LedgerState, txid: Txid): boolean {
  return isUndecidedIn(state, state.lost, txid)
}

/** This includes a transaction that was preparing at the end of the surviving log, however old it is. */
function isUndecidedIn(state: LedgerState, span: Guard | undefined, txid: Txid): boolean {
  if (span === undefined) return false
  const madeMs = txidTimeMs(txid)
  if (madeMs >= span.beforeMs) return false
  const open = state.open.get(txid)
  if (open !== undefined) return open.outcome === undefined
  // Transactions that were older than the watermark of that time were aborted, or committed and acknowledged, so
  // nothing of them was lost.
  return madeMs >= span.fromMs && pastDecision(state, txid) === undefined
}

/** True when this log has no record of `txid`, and another log may have one (P9). */
export function isForeign(state: LedgerState, identity: LogIdentity | undefined, txid: Txid): boolean {
  return !owns(state, identity, txid) && !state.open.has(txid) && pastDecision(state, txid) === undefined
}

/**
 * The answer to INQUIRE. It changes nothing: `unknown` must become an `aborted` record before any caller receives
 * "aborted" (P5).
 */
export function knowledgeOf(state: LedgerState, txid: Txid): Knowledge {
  const open = state.open.get(txid)
  if (open !== undefined) return open.outcome ?? { kind: 'preparing' }
  const past = pastDecision(state, txid)
  if (past !== undefined) return past.outcome
  // The watermark may have passed these transactions since, but that does not prove that they are finished.
  if (isGuarded(state, txid)) return { kind: 'unknown' }
  return isBehindWatermark(state, txid) ? { kind: 'forgotten' } : { kind: 'unknown' }
}
