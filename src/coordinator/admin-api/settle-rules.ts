import type { Txid } from '../../base/index.ts'
import type { Decision, Knowledge } from '../../protocol/index.ts'
import type { ForceStanding } from './settle.ts'
import { SettleAgainstDecisionError, SettleNoDecisionError, SettleTooEarlyError } from './settle-errors.ts'

/** A transaction's decision, as far as it is known. */
export interface KnownDecision {
  readonly txid: Txid
  readonly decision: Knowledge
  readonly guarded: boolean
  /**
   * How another branch has ended, according to a witness row or an override. A branch without a vote counts as rolled
   * back.
   */
  readonly siblingsEnded?: Decision | undefined
}

/** The kind of override that the operator explicitly allowed. */
export type Meant = 'asDecided' | 'againstDecision' | 'withoutDecision'

/** How `action` on a branch compares to the transaction's decision. */
export function standingOf(
  { decision, guarded, siblingsEnded }: Omit<KnownDecision, 'txid'>,
  action: Decision,
): ForceStanding {
  if (guarded) return (siblingsEnded ?? action) === action ? 'noDecision' : 'against'
  if (decision.kind === 'preparing') return 'tooEarly'
  // Unknown transactions are aborted first (P5). Forgotten ones with a prepared branch were aborted.
  const decided: Decision = decision.kind === 'committed' ? 'commit' : 'abort'
  return decided === action ? 'asDecided' : 'against'
}

/**
 * @throws SettleTooEarlyError, SettleAgainstDecisionError, SettleNoDecisionError unless the operator allowed this
 * action
 */
export function assertMeant(known: KnownDecision, action: Decision, meant: Meant): void {
  const { txid } = known
  const standing = standingOf(known, action)
  if (standing === 'tooEarly')
    throw new SettleTooEarlyError(
      `votes for ${txid} are still missing, so nothing was changed. It is decided at its deadline at the latest: check again then`,
    )
  if (standing === 'against' && meant !== 'againstDecision')
    throw new SettleAgainstDecisionError(
      `${describeDecision(known)}, so to ${action} this branch would leave the transaction half done (mixed). Nothing was changed. If you really want that, add --against-decision`,
    )
  if (standing === 'noDecision' && meant !== 'withoutDecision')
    throw new SettleNoDecisionError(
      `the decision on ${txid} may be in another log or in a lost part of this one, so the right outcome is unknown. Nothing was changed. If you know the decision from elsewhere, add --without-decision`,
    )
}

function describeDecision({ decision: { kind }, guarded, siblingsEnded }: KnownDecision): string {
  if (guarded)
    return `another branch of the transaction was ${siblingsEnded === 'commit' ? 'committed' : 'rolled back, or never voted'}`
  if (kind === 'committed') return 'the transaction is committed'
  return kind === 'aborted' ? 'the transaction is aborted' : `the transaction is ${kind}, which means aborted`
}
