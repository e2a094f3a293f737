import type { Txid } from '../../base/index.ts'
import type { Outcome } from '../../protocol/transaction.ts'
import { isBehindWatermark } from './knowledge.ts'
import type { HeuristicOutcome, LedgerState, NotedTransaction } from './state.ts'

/**
 * Keeps how a branch was found to have ended until an operator has seen it (X/Open XA §3.3, heuristic branch
 * completion).
 * A finding for an unknown txid after the watermark is ignored: a participant checks a branch only after it has learned
 * the outcome, and that outcome is a record. A finding for a forgotten transaction is kept without an outcome, because
 * the operator must still see it.
 */
export function addFinding(state: LedgerState, txid: Txid, finding: HeuristicOutcome): void {
  if (isAnswered(state, txid, finding)) return
  const open = state.open.get(txid)
  if (open !== undefined) {
    if (open.findings.length === 0) state.heuristicCount++
    state.open.set(txid, { ...open, findings: withFinding(open.findings, finding) })
    return
  }
  const noted = state.noted.get(txid) ?? noteOf(state, txid)
  if (noted === undefined) return
  if (noted.findings.length === 0) state.heuristicCount++
  state.noted.set(txid, { ...noted, findings: withFinding(noted.findings, finding) })
}

/** P1: true when the known outcomes (the decision's and the branches') differ. `none` contradicts nothing. */
export function isMixed(outcome: Outcome | undefined, findings: readonly HeuristicOutcome[]): boolean {
  let committed = outcome?.kind === 'committed'
  let aborted = outcome?.kind === 'aborted'
  for (const { found } of findings) {
    committed ||= found === 'committed'
    aborted ||= found === 'aborted'
  }
  return committed && aborted
}

/**
 * True when the settlements already explain the finding: an operator has acknowledged it, or settled the branch
 * manually as decided and no trace of that is left. Each new leader looks for evidence again and would report the same
 * finding again.
 */
function isAnswered({ settlements }: LedgerState, txid: Txid, { branch, found }: HeuristicOutcome): boolean {
  return settlements.some((each) => {
    if (each.txid !== txid || each.branch !== branch) return false
    if (each.action === 'acknowledge') return found === 'none' || each.found === found
    return found === 'none' && each.standing === 'asDecided'
  })
}

/**
 * One finding for each branch. A branch ends once, so the first definite finding wins; a definite one replaces `none`.
 */
export function withFinding(
  findings: readonly HeuristicOutcome[],
  finding: HeuristicOutcome,
): readonly HeuristicOutcome[] {
  const at = findings.findIndex(({ branch }) => branch === finding.branch)
  if (at < 0) return [...findings, finding]
  return findings[at]!.found === 'none' ? findings.with(at, finding) : findings
}

/**
 * What is known of a finished transaction, without findings; undefined when its txid is unknown and not older than the
 * watermark.
 */
function noteOf(state: LedgerState, txid: Txid): NotedTransaction | undefined {
  const entry = state.finished.get(txid)
  if (entry === undefined && !isBehindWatermark(state, txid)) return undefined
  return {
    txid,
    outcome: entry === undefined ? undefined : state.words.unpack(entry.word),
    branches: [],
    branchDigest: entry?.branchDigest ?? 0,
    findings: [],
  }
}
