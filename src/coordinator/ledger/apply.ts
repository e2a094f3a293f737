import { assert, type Txid, unreachable } from '../../base/index.ts'
import type { BranchRecord, Outcome } from '../../protocol/transaction.ts'
import { branchesDigest, phaseTwoBranches, sameBranches, unionOfBranches, withLaterVotes } from './branches.ts'
import type { CommandOf, LedgerCommand, LedgerEffect, RefusalReason } from './commands.ts'
import { applyGuard } from './guard.ts'
import { addFinding, withFinding } from './heuristics.ts'
import { isBehindWatermark, isGuarded, pastDecision } from './knowledge.ts'
import { COMMITTED } from './outcome-word.ts'
import { applyClaim, applyIdentity } from './ownership.ts'
import { acknowledge, beginSettlement, compareSettlements, endSettlement } from './settlements.ts'
import type { LedgerState, OpenTransaction } from './state.ts'
import { witnessList } from './witnessed.ts'

/**
 * Applies one committed record. No clock, no randomness, no I/O: every replica replays to the same state, and a record
 * that a correct leader would not write changes nothing rather than stopping the fleet.
 *
 * Presumed abort after Mohan, Lindsay, Obermarck, "Transaction management in the R* distributed database management
 * system" (1986). As in Gray and Lamport, "Consensus on Transaction Commit" (2006), what makes the decision safe is
 * that it is one value in a replicated log: the first `commit` or `aborted` record of a txid wins on every replica
 * (P2).
 *
 * | record      | unknown, young | behind the watermark | preparing            | committed          | aborted        |
 * |-------------|----------------|----------------------|----------------------|--------------------|----------------|
 * | `prepared`  | askVotes       | olderThanWatermark   | nothing¹             | alreadyDecided¹    | alreadyDecided |
 * | `commit`    | decided²       | olderThanWatermark   | decided¹             | alreadyDecided¹    | alreadyDecided |
 * | `aborted`   | decided        | olderThanWatermark   | decided              | alreadyDecided     | alreadyDecided |
 * | `completed` | nothing        | nothing              | nothing              | completed, once    | completed, once |
 * | `heuristic` | nothing        | kept, no outcome     | kept                 | kept               | kept           |
 *
 * `settle`, `settled` and `acknowledged` are operators' records: they never change an outcome (settlements.ts). Neither
 * do `identity` and `claim` (ownership.ts).
 *
 * ¹ with other branches: refused, otherBranches. ² without branches: refused, noBranches.
 * Guarded (guard.ts), while unknown or preparing: each of the first three is refused, guarded.
 * A decision that no branch waits for is followed by `completed` in the same step.
 */
export function applyCommand(state: LedgerState, command: LedgerCommand, effects: LedgerEffect[]): void {
  switch (command.kind) {
    case 'prepared':
      applyPrepared(state, command, effects)
      break
    case 'commit':
      applyCommit(state, command, effects)
      break
    case 'aborted':
      applyAborted(state, command, effects)
      break
    case 'completed':
      applyCompleted(state, command, effects)
      break
    case 'heuristic':
      addFinding(state, command.txid, { branch: command.branch, found: command.found })
      break
    case 'watermark':
      applyWatermark(state, command.beforeMs)
      break
    case 'guard':
      applyGuard(state, command.beforeMs)
      break
    case 'settle':
      beginSettlement(state, command)
      break
    case 'settled':
      endSettlement(state, command)
      break
    case 'acknowledged':
      acknowledge(state, command)
      break
    case 'identity':
      applyIdentity(state, command)
      effects.push({ kind: 'identified' })
      break
    case 'claim':
      applyClaim(state, command)
      effects.push({ kind: 'claimed', claim: command })
      break
    default:
      unreachable(command)
  }
}

function applyPrepared(state: LedgerState, command: CommandOf<'prepared'>, effects: LedgerEffect[]): void {
  const { txid, timeoutMs, branches } = command
  if (isGuarded(state, txid)) return refuse(effects, txid, 'guarded')
  const open = state.open.get(txid)
  if (isPreparing(open)) {
    // The same branches again are a client's retry, and the votes are being gathered already. Other branches mean
    // another transaction that reuses the txid; asking both sets would mix their votes.
    if (!sameBranches(open.branches, branches)) refuse(effects, txid, 'otherBranches')
    return
  }
  if (isAnswered(state, open, txid, branches, effects)) return
  state.open.set(txid, { txid, timeoutMs, branches, outcome: undefined, findings: [] })
  state.preparingCount++
  effects.push({ kind: 'askVotes', txid, timeoutMs, branches })
}

function applyCommit(state: LedgerState, command: CommandOf<'commit'>, effects: LedgerEffect[]): void {
  const { txid, branches: named } = command
  if (isGuarded(state, txid)) return refuse(effects, txid, 'guarded')
  const open = state.open.get(txid)
  if (isPreparing(open)) {
    // Votes were asked of the recorded branches. A commit of other branches would count votes that no participant gave.
    const same = named === undefined || sameBranches(open.branches, named)
    if (same) decide(state, open, COMMITTED, withLaterVotes(open.branches, named), effects)
    else refuse(effects, txid, 'otherBranches')
    return
  }
  if (isAnswered(state, open, txid, named, effects)) return
  if (named === undefined) refuse(effects, txid, 'noBranches')
  else decide(state, newTransaction(txid), COMMITTED, named, effects)
}

function applyAborted(state: LedgerState, command: CommandOf<'aborted'>, effects: LedgerEffect[]): void {
  const { txid, reason, participant, branches } = command
  if (isGuarded(state, txid)) return refuse(effects, txid, 'guarded')
  const open = state.open.get(txid)
  const outcome: Outcome = { kind: 'aborted', reason, participant }
  if (isPreparing(open)) {
    decide(state, open, outcome, unionOfBranches(open.branches, branches), effects)
    return
  }
  // Undefined, because an abort is never refused for the branches that it names.
  if (isAnswered(state, open, txid, undefined, effects)) return
  // P5: also for an unknown txid. This record refuses a commit request that is still on its way.
  decide(state, newTransaction(txid), outcome, branches, effects)
}

function applyCompleted(state: LedgerState, command: CommandOf<'completed'>, effects: LedgerEffect[]): void {
  for (const txid of command.txids) {
    const open = state.open.get(txid)
    // Unknown or finished: two leaders wrote the same record. Undecided: no correct leader writes it, and leaving the
    // transaction open is always safe, because its branches keep asking.
    if (open?.outcome === undefined) continue
    finish(state, open, open.outcome)
    effects.push({ kind: 'completed', txid })
  }
}

function applyWatermark(state: LedgerState, beforeMs: number): void {
  // The watermark never falls, because what was forgotten cannot be known again.
  if (beforeMs <= state.watermarkMs) return
  state.watermarkMs = beforeMs
  state.finished.forgetBefore(beforeMs)
}

/** P2: the only place where a transaction gets its outcome. */
function decide(
  state: LedgerState,
  transaction: OpenTransaction,
  outcome: Outcome,
  branches: readonly BranchRecord[],
  effects: LedgerEffect[],
): void {
  assert(transaction.outcome === undefined, 'a transaction has at most one decision')
  const { txid, timeoutMs } = transaction
  // The map contains the transaction only if it was preparing.
  if (state.open.has(txid)) state.preparingCount--
  if (outcome.kind === 'committed') state.committedCount++
  else state.abortedCount++

  const findings = compareSettlements(state, txid, outcome).reduce(withFinding, transaction.findings)
  if (transaction.findings.length === 0 && findings.length > 0) state.heuristicCount++
  const decided: OpenTransaction = { txid, timeoutMs, branches, outcome, findings }
  const phaseTwo = phaseTwoBranches(branches)
  effects.push({ kind: 'decided', txid, outcome, branches: phaseTwo })
  if (phaseTwo.length > 0) {
    // An existing key keeps its position in the map, so `pending` keeps the order of the log.
    state.open.set(txid, decided)
    return
  }
  finish(state, decided, outcome)
  effects.push({ kind: 'completed', txid })
}

/** Moves a transaction from the map into 24 bytes of the table. What an operator must see is kept in full. */
function finish(state: LedgerState, transaction: OpenTransaction, outcome: Outcome): void {
  const { txid, branches, findings } = transaction
  state.open.delete(txid)
  // Branches of an aborted transaction are never compared, because every branch has to abort anyway.
  const branchDigest = outcome.kind === 'committed' ? branchesDigest(branches) : 0
  if (findings.length > 0) state.noted.set(txid, { txid, outcome, branches, branchDigest, findings })
  const witnesses = outcome.kind === 'committed' ? witnessList(branches) : undefined
  state.finished.add(txid, state.words.pack(outcome, witnesses), branchDigest)
}

/**
 * Answers a record that comes too late: for a decided transaction, or for one that may have been forgotten. A caller
 * with other branches must not receive "committed", because it would then commit branches that the decision does not
 * cover. "Aborted" is true for any branches.
 */
function isAnswered(
  state: LedgerState,
  open: OpenTransaction | undefined,
  txid: Txid,
  named: readonly BranchRecord[] | undefined,
  effects: LedgerEffect[],
): boolean {
  const decision = open ?? pastDecision(state, txid)
  if (decision === undefined) {
    if (!isBehindWatermark(state, txid)) return false
    refuse(effects, txid, 'olderThanWatermark')
    return true
  }
  assert(decision.outcome !== undefined, 'an undecided transaction was handled before')
  if (decision.outcome.kind === 'committed' && named !== undefined && !covers(decision, named)) {
    refuse(effects, txid, 'otherBranches')
  } else {
    effects.push({ kind: 'alreadyDecided', txid, outcome: decision.outcome })
  }
  return true
}

function covers(
  decision: Pick<OpenTransaction, 'branches'> | { readonly branchDigest: number },
  named: readonly BranchRecord[],
): boolean {
  if ('branches' in decision) return sameBranches(decision.branches, named)
  return decision.branchDigest === branchesDigest(named)
}

function isPreparing(open: OpenTransaction | undefined): open is OpenTransaction {
  return open !== undefined && open.outcome === undefined
}

/**
 * A decision without a `prepared` record before it: either the request contained every vote, or it aborts an unknown
 * txid.
 */
function newTransaction(txid: Txid): OpenTransaction {
  return { txid, timeoutMs: 0, branches: [], outcome: undefined, findings: [] }
}

function refuse(effects: LedgerEffect[], txid: Txid, reason: RefusalReason): void {
  effects.push({ kind: 'refused', txid, reason })
}
