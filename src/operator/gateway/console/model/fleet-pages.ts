import { type Txid, txidTimeMs } from '../../../../base/index.ts'
import {
  type CauseCount,
  type DecisionRates,
  leaderOf,
  type RecentAnswer,
  type RecentTransaction,
  type SettleAnswer,
  type SettlementsAnswer,
  SLOW_TRANSACTION_MS,
} from '../../../../coordinator/admin-api/index.ts'
import type { FleetHistory } from '../sources/fleet-history.ts'
import type { FleetObservation } from '../sources/fleet-observer.ts'
import { branchCard, byId, sortedCards } from './branch-card.ts'
import { describeCause } from './causes.ts'
import { chartsOf } from './charts.ts'
import { ETCD_IS_FULL, fleetFindings } from './fleet-findings.ts'
import { describeAcknowledged, describeAttention, describeOverride, namesOf, needsAttention } from './overrides.ts'
import type {
  FleetView,
  InDoubtView,
  OverridesView,
  TransactionRow,
  TransactionSummary,
  TransactionsView,
  TransactionView,
} from './pages.ts'
import { briefly, countInDoubt, isEtcdFull, nodeRows, type ResourceRow, resourceRows } from './rows.ts'
import { indented } from './saga.ts'
import { displayName, sequenceOf } from './sequence.ts'

const ROWS_MAX = 50
const ELECTIONS_MAX = 8
const NO_SPACE = `${ETCD_IS_FULL}. Free space in etcd first.`
const NOT_RECORDING = 'The leader records no history, because its configuration has no http.listen.'

export function fleetSummary(
  seen: FleetObservation,
  history: Pick<FleetHistory, 'samples' | 'elections'>,
  range: string | null,
): TransactionSummary {
  const { coordinators, inDoubt, atMs } = seen
  const { samples, elections } = history
  const leader = leaderOf(coordinators)
  const isRecording = leader === undefined || leader.history !== undefined
  const up = coordinators.filter(({ status }) => status !== undefined).length
  return {
    findings: fleetFindings(seen),
    approvals: seen.approvals.map(({ leftMs: _, ...approval }) => approval),
    places: placesOf(seen),
    rates: roundedRates(leader?.rates),
    inDoubt: inDoubt && countInDoubt(inDoubt),
    fleet: { leader: leader?.node, up, size: coordinators.length },
    charts: isRecording || samples.length > 0 ? chartsOf(samples, { range, nowMs: atMs, elections }) : undefined,
    limits: isRecording ? undefined : NOT_RECORDING,
  }
}

function placesOf({ inDoubt, atMs, coordinators }: FleetObservation): readonly ResourceRow[] {
  return inDoubt === undefined ? [] : resourceRows(inDoubt, atMs, leaderOf(coordinators)?.participants)
}

/** Rounded as displayed. */
function roundedRates(rates: DecisionRates | undefined): DecisionRates | undefined {
  if (rates === undefined) return undefined
  const { perSecond, abortedShare, p99Ms } = rates
  return { perSecond: Math.round(perSecond * 10) / 10, abortedShare: Math.round(abortedShare * 1_000) / 1_000, p99Ms }
}

export function fleetView(seen: FleetObservation, { elections }: Pick<FleetHistory, 'elections'>): FleetView {
  const statuses = seen.coordinators.flatMap(({ status }) => status ?? [])
  const isRecorded = elections.length > 0 || statuses.some(({ history }) => history !== undefined)
  return {
    kind: 'fleet',
    nodes: nodeRows(seen),
    isOnEtcd: statuses.some(({ log }) => log.kind === 'etcd'),
    isEtcdFull: isEtcdFull(seen.coordinators),
    places: placesOf(seen),
    elections: isRecorded ? elections.slice(0, ELECTIONS_MAX) : undefined,
    error: seen.error && `No coordinator answers. Cause: ${briefly(seen.error)}`,
  }
}

export function overridesView(answer: SettlementsAnswer | Error): OverridesView {
  if (answer instanceof Error) return { kind: 'overrides', entries: [], error: answer.message }
  const entries = answer.settlements.map((each) => {
    const { txid, atMs, by, reason, evidence } = each
    const names = namesOf(answer.settlements.filter((other) => other.txid === txid))
    return {
      txid,
      atMs,
      text: describeOverride(each, names),
      by,
      reason,
      evidence: indented(evidence),
      needsAttention: needsAttention(each),
    }
  })
  entries.sort((a, b) => Number(b.needsAttention) - Number(a.needsAttention) || b.atMs - a.atMs)
  return { kind: 'overrides', entries, error: undefined }
}

export function inDoubtView({ inDoubt, atMs, coordinators }: FleetObservation, showsSessions: boolean): InDoubtView {
  const isCurrent = leaderOf(coordinators) !== undefined && inDoubt?.current === true
  const isLogFull = isEtcdFull(coordinators)
  const sight = { atMs, isCurrent, isLogFull, showsSessions, all: inDoubt?.branches }
  const { branches = [], branchCount = 0, resources = [], attention } = inDoubt ?? {}
  const { transactions = [], settlements = [] } = attention ?? {}
  const ownView = `No leader answers, so this is what node ${inDoubt?.node} sees. A decision is final; the rest may be out of date.`
  return {
    kind: 'in-doubt',
    error: inDoubt === undefined ? 'No coordinator reported the branches in doubt in time.' : undefined,
    caveat: inDoubt === undefined || isCurrent ? (isLogFull ? NO_SPACE : undefined) : ownView,
    ...sortedCards(branches, (branch) =>
      branchCard(
        branch,
        resources.find(({ name }) => name === branch.resource),
        sight,
      ),
    ),
    more: branchCount - branches.length,
    unseen: resources.flatMap(({ name, error }) => (error === undefined ? [] : [{ name, error }])),
    attention: [...new Set([...settlements, ...transactions].map(({ txid }) => txid))].map((txid) => ({
      txid,
      lines: describeAttention(
        transactions.find((each) => each.txid === txid),
        settlements.filter((each) => each.txid === txid),
      ),
    })),
  }
}

const CONTENTS = {
  recent:
    'The latest transactions that the coordinators decided. A transaction that writes to only one database does not reach them.',
  slow: `Committed transactions that took at least ${SLOW_TRANSACTION_MS} ms from the commit request to the end of their last branch.`,
  aborted:
    'Transactions that the coordinators aborted. One that its application rolls back before the commit does not always reach them.',
} as const

/** @param answers of the present leader and of earlier ones */
export function transactionsView(
  { show, filter }: Pick<TransactionsView, 'show' | 'filter'>,
  answers: readonly (RecentAnswer | Error)[],
  { coordinators }: FleetObservation,
): TransactionsView {
  const leader = leaderOf(coordinators)
  const known = answers.filter((answer): answer is RecentAnswer => !(answer instanceof Error))
  // A transaction that two leaders saw is listed once.
  const transactions = new Map(known.flatMap((answer) => answer.transactions).map((each) => [each.txid, each]))
  const causes = new Map<string, CauseCount>()
  for (const cause of known.flatMap((answer) => answer.causes)) {
    const key = `${cause.reason} ${cause.participant}`
    const { count = 0, lastMs = 0 } = causes.get(key) ?? {}
    causes.set(key, { ...cause, count: count + cause.count, lastMs: Math.max(lastMs, cause.lastMs) })
  }
  const gap =
    leader === undefined
      ? 'No leader answers, so the list may be incomplete.'
      : leader.history === undefined
        ? NOT_RECORDING
        : undefined
  const newest = [...transactions.values()].sort((a, b) => b.atMs - a.atMs).slice(0, ROWS_MAX)
  return {
    kind: 'transactions',
    show,
    filter,
    rows: known.length === 0 ? undefined : newest.map(rowOf),
    causes: show === 'recent' ? [] : [...causes.values()].sort((a, b) => b.count - a.count),
    limits: `${CONTENTS[show]} Each leader keeps its list in memory, and loses it when it restarts.`,
    error: answers.find((answer) => answer instanceof Error)?.message ?? gap,
  }
}

function rowOf({ txid, outcome, atMs, cause, times }: RecentTransaction): TransactionRow {
  const branches = times?.branches ?? []
  const ends = branches.flatMap(({ endedMs }) => endedMs ?? [])
  return {
    txid,
    outcome,
    atMs,
    participants: [...new Set(branches.map(({ participant }) => displayName(participant)))],
    decidedMs: times?.decidedMs,
    totalMs: outcome === 'committed' ? Math.max(times?.decidedMs ?? 0, ...ends) : undefined,
    cause,
  }
}

/** @param listed the transaction as a list showed it; the leader may have forgotten its times since */
export function transactionView(
  txid: Txid,
  answer: SettleAnswer | Error,
  { atMs, inDoubt, coordinators }: FleetObservation,
  showsSessions: boolean,
  listed?: RecentTransaction,
): TransactionView {
  const base = { kind: 'transaction', txid, begunMs: txidTimeMs(txid) } as const
  const placeOf = (resource: string) => inDoubt?.resources.find(({ name }) => name === resource)
  if (answer instanceof Error) {
    const sight = { atMs, isCurrent: false, showsSessions, all: inDoubt?.branches }
    const own = inDoubt?.branches.filter((branch) => branch.txid === txid) ?? []
    const held = own.map((branch) => branchCard(branch, placeOf(branch.resource), sight)).sort(byId)
    const decision = listed?.outcome ?? held[0]?.decision ?? 'unsure'
    const sequence = listed?.times && sequenceOf(listed.times)
    return {
      ...base,
      branches: [],
      unseen: [],
      settlements: [],
      attention: [],
      cause: undefined,
      held,
      decision,
      sequence,
      error: answer.message,
    }
  }
  const { decision, guarded, prepared, transaction, ended, unseen, settlements, forcing } = answer
  const isLogFull = isEtcdFull(coordinators)
  const sight = { atMs, isCurrent: true, isLogFull, showsSessions, all: prepared }
  const held = prepared.map((branch) => branchCard(branch, placeOf(branch.resource), sight, forcing)).sort(byId)
  const branches = (transaction?.branches ?? []).map(({ branch, participant, vote }) => {
    const ends = [
      ended.find((each) => each.branch === branch)?.evidence,
      transaction?.heuristics.find((each) => each.branch === branch)?.found,
      settlements.findLast((each) => each.branch === branch)?.found,
    ]
    const end = ends.find((each) => each !== undefined && each !== 'none') ?? 'none'
    const where = displayName(participant)
    if (held.some((card) => card.branch === branch)) return { branch, where, state: 'prepared, and keeps its locks' }
    if (vote === 'readOnly') return { branch, where, state: 'read only' }
    return { branch, where, state: decision.kind === 'preparing' ? 'not prepared' : ENDED[end] }
  })
  // The log lists every branch of a committed transaction, for as long as one of them is open.
  const mayHoldMore = ({ resource }: { readonly resource: string }): boolean =>
    decision.kind !== 'committed' || branches.some(({ where }) => where === displayName(resource))
  // The commit request may be waiting for space in the log.
  const kind = isLogFull && decision.kind === 'unknown' && held.length > 0 ? 'preparing' : decision.kind
  const times = answer.times ?? listed?.times
  const names = namesOf(settlements, [...(times?.branches ?? []), ...(transaction?.branches ?? [])])
  const cause = decision.kind === 'aborted' ? decision : listed?.cause
  return {
    ...base,
    decision: prepared.some(({ orphan }) => orphan) ? 'orphan' : guarded ? 'lost' : kind,
    cause: cause && describeCause({ ...cause, participant: cause.participant && displayName(cause.participant) }),
    held,
    branches,
    unseen: unseen.filter(mayHoldMore).map(({ resource, error }) => ({ name: resource, error })),
    settlements: settlements.map((each) => {
      const { atMs, by, reason } = each
      return { atMs, text: describeOverride(each, names), by, reason }
    }),
    attention: describeAttention(transaction, settlements, names),
    acknowledged: describeAcknowledged(settlements, names),
    sequence:
      times === undefined ? (answer.watchedSinceMs === undefined ? NOT_RECORDING : NO_TIMES) : sequenceOf(times),
    error: isLogFull && held.length > 0 ? NO_SPACE : undefined,
  }
}

const NO_TIMES =
  'The leader has no times for this transaction. It keeps them for open, slow, aborted and the very latest transactions whose commit was requested from it.'
const ENDED = { committed: 'committed', aborted: 'rolled back', none: 'ended' } as const
