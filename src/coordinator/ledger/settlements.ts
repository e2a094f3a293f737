import type { BranchId, Txid } from '../../base/index.ts'
import type { Decision, Outcome, OverrideTarget, Settlement } from '../../protocol/transaction.ts'
import type { CommandOf } from './commands.ts'
import { addFinding } from './heuristics.ts'
import { knowledgeOf } from './knowledge.ts'
import { COMMITTED } from './outcome-word.ts'
import type { HeuristicOutcome, LedgerState } from './state.ts'

// Operators' overrides. They never change a decision (P2): settlements are kept beside the transactions. They are
// replicated, because who forced a branch, why, and on what evidence must outlive the node that executed the override.
// A branch that was forced against the decision also gets a finding (heuristics.ts), which marks its transaction as
// mixed (P1).

/** The minimum number of settlements to keep. Beyond it, the oldest that need no operator are forgotten. */
export const SETTLEMENTS_KEPT = 1_000

/** The outcome that a pending override prescribes for a branch of `txid`. */
export function orderedOutcome(
  { settlements }: LedgerState,
  txid: Txid,
  { branch, name }: OverrideTarget,
): Outcome | undefined {
  // The override's evidence is JSON that may be truncated, so it is searched instead of parsed.
  const marker = name === undefined ? '' : `"resource":${JSON.stringify(name)},"ageMs"`
  const override = settlements.findLast(
    (each) => isPendingOverride(each, txid, branch ?? each.branch) && each.evidence.includes(marker),
  )
  if (override === undefined) return undefined
  return override.action === 'commit' ? COMMITTED : { kind: 'aborted', reason: 'requested', participant: undefined }
}

/** Records an override. A repeated override replaces the one that was not carried out. */
export function beginSettlement(state: LedgerState, command: CommandOf<'settle'>): void {
  const { txid, branch, action, by, reason, evidence, atMs } = command
  const details = { action, by, reason, evidence, atMs }
  const override = { txid, branch, ...details, found: undefined, standing: 'ordered', acknowledged: false } as const
  const at = state.settlements.findIndex((each) => isPendingOverride(each, txid, branch))
  if (at >= 0) state.settlements = state.settlements.with(at, override)
  else append(state, [override])
}

/**
 * Records the result of an override. Without a pending override nothing changes. An override that was acknowledged
 * while it was being carried out still gets its result, because the acknowledgement could not know it.
 */
export function endSettlement(state: LedgerState, { txid, branch, found }: CommandOf<'settled'>): void {
  const at = state.settlements.findLastIndex(
    (each) => each.standing === 'ordered' && each.txid === txid && each.branch === branch,
  )
  if (at < 0) return
  const standing = standingOf(found, decisionOf(state, state.settlements[at]!))
  state.settlements = state.settlements.with(at, { ...state.settlements[at]!, found, standing })
  if (standing === 'undecided') state.undecidedSettlements++
  if (standing === 'against' || standing === 'unclear') addFinding(state, txid, { branch, found })
}

/**
 * An operator has dealt with a transaction: its findings are removed from the list, and the settlements record who did
 * it. What was acknowledged is not reported again (`isAnswered`).
 */
export function acknowledge(state: LedgerState, command: CommandOf<'acknowledged'>): void {
  const { txid, by, reason, atMs } = command
  const seen = new Map<BranchId, Settlement['found']>()
  for (const { branch, found } of state.settlements.filter((each) => each.txid === txid && needsOperator(each)))
    seen.set(branch, found ?? 'none')
  for (const { branch, found } of takeFindings(state, txid)) seen.set(branch, found)
  if (seen.size === 0) return
  state.settlements = state.settlements.map((each) => (each.txid === txid ? { ...each, acknowledged: true } : each))
  const entry = {
    action: 'acknowledge',
    by,
    reason,
    evidence: '',
    atMs,
    standing: undefined,
    acknowledged: true,
  } as const
  append(
    state,
    [...seen].map(([branch, found]) => ({ txid, branch, ...entry, found })),
  )
}

/** Compares a new decision with the overrides that were executed without one. Returns the findings. */
export function compareSettlements(state: LedgerState, txid: Txid, outcome: Outcome): readonly HeuristicOutcome[] {
  // Nearly always true, so that a decision costs no search.
  if (state.undecidedSettlements === 0) return []
  const findings: HeuristicOutcome[] = []
  state.settlements = state.settlements.map((each) => {
    if (each.txid !== txid || each.standing !== 'undecided' || each.found === undefined) return each
    const standing = standingOf(each.found, outcome.kind === 'committed' ? 'commit' : 'abort')
    if (standing !== 'asDecided') findings.push({ branch: each.branch, found: each.found })
    return { ...each, standing }
  })
  state.undecidedSettlements = countUndecided(state.settlements)
  return findings
}

/** True when the settlement must be reported until an operator acknowledges it. */
export function needsOperator({ standing, acknowledged }: Settlement): boolean {
  return !acknowledged && standing !== undefined && standing !== 'asDecided'
}

/**
 * The number of settlements that a later decision may concern, kept as a counter. Acknowledged ones count as well,
 * because the operator could not know that the decision would contradict them.
 */
export function countUndecided(settlements: readonly Settlement[]): number {
  return settlements.filter(({ standing }) => standing === 'undecided').length
}

function isPendingOverride(settlement: Settlement, txid: Txid, branch: BranchId): boolean {
  const { standing, acknowledged } = settlement
  return standing === 'ordered' && !acknowledged && settlement.txid === txid && settlement.branch === branch
}

/** Presumed abort: a branch without evidence counts as rolled back. */
function standingOf(found: NonNullable<Settlement['found']>, decision: Decision | undefined): Settlement['standing'] {
  if (decision === undefined) return 'undecided'
  if (decision === 'abort') return found === 'committed' ? 'against' : 'asDecided'
  if (found === 'none') return 'unclear'
  return found === 'committed' ? 'asDecided' : 'against'
}

function decisionOf(state: LedgerState, { txid, evidence }: Settlement): Decision | undefined {
  const { kind } = knowledgeOf(state, txid)
  if (kind === 'committed') return 'commit'
  // The age of a guarded or orphaned branch proves nothing. Releases before protocol 1.5 lack this rule, and replicas
  // must agree, so it applies only to logs with an identity.
  if (kind === 'forgotten' && state.identity !== undefined && evidence.includes('"guarded":true')) return undefined
  // A branch of a forgotten transaction that was still prepared belongs to an aborted one.
  return kind === 'aborted' || kind === 'forgotten' ? 'abort' : undefined
}

/** Removes a transaction's findings. A finished transaction that was kept only for them is removed, too. */
function takeFindings(state: LedgerState, txid: Txid): readonly HeuristicOutcome[] {
  const open = state.open.get(txid)
  const { findings } = open ?? state.noted.get(txid) ?? { findings: [] }
  if (findings.length === 0) return []
  state.heuristicCount--
  if (open === undefined) state.noted.delete(txid)
  else state.open.set(txid, { ...open, findings: [] })
  return findings
}

function append(state: LedgerState, entries: readonly Settlement[]): void {
  const settlements = [...state.settlements, ...entries]
  let excess = settlements.length - SETTLEMENTS_KEPT
  state.settlements = settlements.filter((each) => excess <= 0 || needsOperator(each) || excess-- <= 0)
  state.undecidedSettlements = countUndecided(state.settlements)
}
