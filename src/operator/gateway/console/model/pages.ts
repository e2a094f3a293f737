import { txidTimeMs } from '../../../../base/index.ts'
import type { Caller } from '../../../../coordinator/access/index.ts'
import type { DecisionRates } from '../../../../coordinator/admin-api/index.ts'
import { leaderOf, type SettleAnswer, type SettlementsAnswer } from '../../../../coordinator/admin-api/index.ts'
import type { Knowledge, Settlement } from '../../../../protocol/index.ts'
import { resourceOfJoined } from '../../../../protocol/index.ts'
import type { FleetObservation } from '../fleet-observer.ts'
import { type BranchCard, branchCard } from './branch-card.ts'
import { type FleetFinding, fleetFindings } from './fleet-findings.ts'
import { type NodeRow, nodeRows, type ResourceRow, resourceRows, YOUNG_MS } from './rows.ts'
import { type Timeline, timelineOf } from './timeline.ts'

/** What every page shows at its top and bottom. */
export interface Frame {
  readonly cluster: string
  /** The coordinator whose gateway answers. */
  readonly node: number
  /** The caller's name, if a certificate or token proves one. */
  readonly caller: string | undefined
  /** The caller is an operator, and may change something. */
  readonly mayOperate: boolean
  /** No leader answered: this is one coordinator's own view. */
  readonly isOwnView: boolean
}

export interface Approval {
  readonly code: string
  readonly by: string
  readonly txid: string | undefined
  /** What the override does; the approver types it as confirmation. */
  readonly words: string
  readonly reason: string
}

export interface NowPage {
  readonly kind: 'now'
  readonly frame: Frame
  readonly findings: readonly FleetFinding[]
  /** Overrides that are waiting for approval. */
  readonly approvals: readonly Approval[]
  readonly places: readonly ResourceRow[]
  readonly nodes: readonly NodeRow[]
  readonly transactions: { readonly open: number; readonly committed: number; readonly aborted: number } | undefined
  /** Over the last minute, as counted by the leader. */
  readonly rates: DecisionRates | undefined
}

export interface InDoubtPage {
  readonly kind: 'in-doubt'
  readonly frame: Frame
  /** A coordinator reported what is in doubt. If none did, empty lists prove nothing. */
  readonly isKnown: boolean
  readonly old: readonly BranchCard[]
  readonly young: readonly BranchCard[]
  /** Older ones than those listed do not exist; there may be more young ones. */
  readonly more: number
  readonly unseen: readonly { readonly name: string; readonly error: string }[]
  readonly attention: readonly { readonly txid: string; readonly text: string }[]
}

export interface TransactionPage {
  readonly kind: 'transaction'
  readonly frame: Frame
  readonly txid: string
  readonly begunMs: number
  readonly decision: BranchCard['decision']
  readonly cause: string | undefined
  readonly held: readonly BranchCard[]
  readonly branches: readonly { readonly branch: number; readonly where: string; readonly state: string }[]
  readonly unseen: readonly { readonly name: string; readonly error: string }[]
  readonly settlements: readonly { readonly atMs: number; readonly text: string; readonly reason: string }[]
  /** What happened when, in order; undefined if the leader does not remember. */
  readonly timeline: Timeline | undefined
  /** The leader has no timings from before this time, in ms since 1970. */
  readonly watchedSinceMs: number | undefined
  /** Why the leader did not answer. `held` is then what another coordinator sees. */
  readonly error: string | undefined
}

export interface FleetPage {
  readonly kind: 'fleet'
  readonly frame: Frame
  readonly nodes: readonly NodeRow[]
  readonly places: readonly ResourceRow[]
  readonly findings: readonly FleetFinding[]
}

/** The history of operators' overrides. */
export interface ByHandPage {
  readonly kind: 'by-hand'
  readonly frame: Frame
  /** Those without an acknowledgement first, then the newest. */
  readonly entries: readonly {
    readonly txid: string
    readonly atMs: number
    readonly text: string
    readonly reason: string
    readonly evidence: string
    readonly needsAttention: boolean
  }[]
  readonly error: string | undefined
}

export type Page = NowPage | InDoubtPage | TransactionPage | FleetPage | ByHandPage

export function pageFrameOf(
  { cluster, node, coordinators }: FleetObservation,
  { name, roles }: Pick<Caller, 'name' | 'roles'>,
): Frame {
  const isOwnView = leaderOf(coordinators) === undefined
  return { cluster, node, caller: name, mayOperate: roles.has('operator'), isOwnView }
}

export function nowPage(seen: FleetObservation, frame: Frame): NowPage {
  const counts = (leaderOf(seen.coordinators) ?? seen.coordinators.find(({ status }) => status)?.status)?.transactions
  const transactions = counts && {
    open: counts.preparing + counts.decided,
    committed: counts.committed,
    aborted: counts.aborted,
  }
  const rates = roundedRates(leaderOf(seen.coordinators)?.rates)
  const approvals = seen.approvals.map(({ leftMs: _, ...approval }) => approval)
  const rows = { places: resourceRows(seen), nodes: nodeRows(seen) }
  return { kind: 'now', frame, findings: fleetFindings(seen), approvals, ...rows, transactions, rates }
}

/** Rounded as displayed, so that a page that looks the same keeps its ETag. */
function roundedRates(rates: DecisionRates | undefined): DecisionRates | undefined {
  if (rates === undefined) return undefined
  const { perSecond, abortedShare, p99Ms } = rates
  return {
    perSecond: perSecond < 10 ? Math.round(perSecond * 10) / 10 : Math.round(perSecond),
    abortedShare: Math.round(abortedShare * 1_000) / 1_000,
    p99Ms: p99Ms === undefined ? undefined : Math.round(p99Ms * 10) / 10,
  }
}

export function fleetPage(seen: FleetObservation, frame: Frame): FleetPage {
  const findings = fleetFindings(seen).filter(({ page }) => page === 'fleet')
  return { kind: 'fleet', frame, findings, nodes: nodeRows(seen), places: resourceRows(seen) }
}

export function byHandPage(answer: SettlementsAnswer | Error, frame: Frame): ByHandPage {
  if (answer instanceof Error) return { kind: 'by-hand', frame, entries: [], error: answer.message }
  const entries = answer.settlements.map((each) => {
    const { txid, atMs, reason, evidence, action, standing, acknowledged } = each
    const needsAttention = action !== 'acknowledge' && standing !== 'asDecided' && !acknowledged
    return { txid, atMs, text: describeOverride(each), reason, evidence, needsAttention }
  })
  entries.sort((a, b) => Number(b.needsAttention) - Number(a.needsAttention) || b.atMs - a.atMs)
  return { kind: 'by-hand', frame, entries, error: undefined }
}

export function inDoubtPage({ inDoubt, atMs }: FleetObservation, frame: Frame): InDoubtPage {
  const isCurrent = !frame.isOwnView && inDoubt?.current === true
  const sight = { atMs, isCurrent, showsSessions: frame.mayOperate, all: inDoubt?.branches }
  const { branches = [], branchCount = 0, resources = [], attention } = inDoubt ?? {}
  const cards = branches.map((branch) => {
    const place = resources.find(({ name }) => name === branch.resource)
    return { isOld: branch.ageMs >= YOUNG_MS, card: branchCard(branch, place, sight) }
  })
  const findings = (attention?.transactions ?? []).flatMap(({ txid, heuristics }) =>
    heuristics.map(({ branch, found }) => ({ txid, text: `branch ${branch} ${FOUND[found]}` })),
  )
  const orders = (attention?.settlements ?? []).map((each) => ({ txid: each.txid, text: describeOverride(each) }))
  return {
    kind: 'in-doubt',
    frame,
    isKnown: inDoubt !== undefined,
    old: byImpact(cards.filter(({ isOld }) => isOld).map(({ card }) => card)),
    young: cards.filter(({ isOld }) => !isOld).map(({ card }) => card),
    more: branchCount - branches.length,
    unseen: resources.flatMap(({ name, error }) => (error === undefined ? [] : [{ name, error }])),
    attention: [...orders, ...findings],
  }
}

export function transactionPage(
  txid: string,
  answer: SettleAnswer | Error,
  { atMs, inDoubt }: FleetObservation,
  frame: Frame,
): TransactionPage {
  const base = {
    kind: 'transaction',
    frame,
    txid,
    begunMs: txidTimeMs(txid as Parameters<typeof txidTimeMs>[0]),
  } as const
  const placeOf = (resource: string) => inDoubt?.resources.find(({ name }) => name === resource)
  const sight = {
    atMs,
    isCurrent: !(answer instanceof Error),
    showsSessions: frame.mayOperate,
    all: answer instanceof Error ? inDoubt?.branches : answer.prepared,
  }
  if (answer instanceof Error) {
    const own = inDoubt?.branches.filter((branch) => branch.txid === txid) ?? []
    const held = own.map((branch) => branchCard(branch, placeOf(branch.resource), sight))
    const nothing = { branches: [], unseen: [], settlements: [], cause: undefined, timeline: undefined }
    const decision = held[0]?.decision ?? 'unsure'
    return { ...base, ...nothing, held, decision, watchedSinceMs: undefined, error: answer.message }
  }
  const { decision, guarded, prepared, transaction, ended, unseen, settlements, forcing } = answer
  const held = prepared.map((branch) => branchCard(branch, placeOf(branch.resource), sight, forcing))
  const branches = (transaction?.branches ?? []).map(({ branch, participant, vote }) => {
    const isHeld = held.some((card) => card.branch === branch)
    const proof = ended.find((each) => each.branch === branch)?.evidence
    const byHand = settlements.findLast((each) => each.branch === branch && each.action !== 'acknowledge')?.found
    const state = isHeld
      ? 'prepared, and keeps its locks'
      : vote === 'readOnly'
        ? 'only read'
        : decision.kind === 'preparing'
          ? 'not prepared'
          : ENDED[proof ?? byHand ?? 'none']
    return { branch, where: resourceOfJoined(participant) ?? participant, state }
  })
  return {
    ...base,
    decision: prepared.some(({ orphan }) => orphan) ? 'orphan' : guarded ? 'lost' : decision.kind,
    cause: decision.kind === 'aborted' ? causeOf(decision) : undefined,
    held,
    branches,
    unseen: unseen.map(({ resource, error }) => ({ name: resource, error })),
    settlements: settlements.map((each) => ({ atMs: each.atMs, text: describeOverride(each), reason: each.reason })),
    timeline: answer.times && timelineOf(answer.times, decision.kind),
    watchedSinceMs: answer.watchedSinceMs,
    error: undefined,
  }
}

const FOUND = { committed: 'was committed', aborted: 'was rolled back', none: 'ended in an unknown way' } as const
const ENDED = { committed: 'committed', aborted: 'rolled back', none: 'ended' } as const

const REASONS = {
  votedAbort: 'voted to abort',
  deadline: 'did not vote in time',
  requested: 'The application asked for it',
  presumed: 'Its application did not commit it in time',
  unreachable: 'could not be reached',
} as const

function causeOf({ reason, participant }: Extract<Knowledge, { kind: 'aborted' }>): string {
  const name = participant === undefined ? '' : `${resourceOfJoined(participant) ?? participant} `
  return `${name}${REASONS[reason]}.`
}

function describeOverride({ branch, action, found, by }: Settlement): string {
  if (action === 'acknowledge') return `acknowledged by ${by}`
  const end = found === undefined ? `was ordered to ${action}, with an unknown result` : FOUND[found]
  return `branch ${branch} ${end}, by ${by}`
}

/** Most waiting sessions first, then the oldest. */
function byImpact(cards: readonly BranchCard[]): readonly BranchCard[] {
  return [...cards].sort((a, b) => b.sessionCount - a.sessionCount || a.sinceMs - b.sinceMs)
}
