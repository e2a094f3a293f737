import { type FailpointName, parseTxid } from '../../../src/base/index.ts'
import type { FaultContext } from '../faults/context.ts'
import { addMember, transfer } from '../faults/operator-faults.ts'
import type { SimFleetOptions } from '../fleet/fleet.ts'
import type { WorkloadSize } from '../kernel/workload.ts'

/** A short run of a fleet that reaches certain points. */
export interface CrashScenario {
  readonly workload: 'bank' | 'raw' | 'mixed'
  readonly size?: Partial<WorkloadSize>
  readonly tuning?: SimFleetOptions['tuning']
  readonly coordination?: SimFleetOptions['coordination']
  /** No process dies earlier. By then the first election is over, unless the scenario is about it. */
  readonly fromMs?: number
  /** When the workload begins. */
  readonly beginMs?: number
  /** Actions at fixed times that make the run reach the points. */
  readonly cues?: readonly { readonly atMs: number; readonly act: (context: FaultContext) => void }[]
  /** A process whose name begins with `who` dies at this point first, and leaves work to others or to its next run. */
  readonly precededBy?: { readonly point: FailpointName; readonly who: string; readonly downMs: number }
}

const SEEN = parseTxid('01890a5d-ac96-774b-bcce-b302099a8057')

const RAW: CrashScenario = { workload: 'raw' }
const BANK: CrashScenario = { workload: 'bank' }
/**
 * A database, a store and services together. It begins when there is a leader: services would hear of a transaction
 * that was given up earlier only when its time is over.
 */
const MIXED: CrashScenario = { workload: 'mixed', beginMs: 450, tuning: { heartbeatMs: 100 } }
/** The same, and calls that join through a service in front of the database. */
const JOINING: CrashScenario = { ...MIXED, size: { joining: true } }
/** Another instance carries out the decision while this one is down, and this one is not told. */
const LEFT_BEHIND: CrashScenario = {
  ...MIXED,
  precededBy: { point: 'service.outcome.before-call', who: 'cards', downMs: 500 },
}
const SNAPSHOTS: CrashScenario = {
  workload: 'raw',
  tuning: { snapshotEntries: 10, snapshotBytes: 2_048, tailEntries: 0, tailBytes: 0, snapshotChunkBytes: 256 },
}
/** One follower is down for so long that the log it needs is removed. */
const LAGGARD: CrashScenario = { ...SNAPSHOTS, cues: [{ atMs: 500, act: (context) => away(context, 1_000) }] }
const LONG_LOG: CrashScenario = {
  ...SNAPSHOTS,
  size: { transactions: 400 },
  tuning: { ...SNAPSHOTS.tuning, segmentBytesMax: 16_384 },
}
const CHANGE: CrashScenario = {
  ...RAW,
  cues: [{ atMs: 700, act: (context) => addMember(context, { kind: 'addMember', forced: false, forMs: 3_000 }) }],
}
const RESTARTED: CrashScenario = { ...SNAPSHOTS, cues: [{ atMs: 900, act: (context) => away(context, 20) }] }

/** The scenario of each point: the first row whose beginning matches. */
const SCENARIOS: readonly (readonly [beginning: string, scenario: CrashScenario])[] = [
  ['coordinator.prepare', RAW],
  ['coordinator.vote', RAW],
  ['coordinator.decision', RAW],
  ['coordinator.inquiry', RAW],
  ['coordinator.aborted', RAW],
  ['coordinator.ack', RAW],
  [
    'coordinator.watermark',
    { ...RAW, coordination: { keepMs: 100, keepCount: 0, fenceMs: 400, watermarkPeriodMs: 100 } },
  ],
  ['coordinator.heuristic', { ...BANK, size: { meddlings: 400 } }],
  ['coordinator.operator', { ...RAW, cues: every(100, 600, order) }],
  ['coordinator.leading', { ...RAW, cues: [{ atMs: 900, act: (context) => killLeader(context) }] }],
  ['coordinator.resolver', { ...BANK, precededBy: application('client.commit.sent') }],
  ['coordinator', BANK],
  ['raft.configuration', CHANGE],
  [
    'raft.transfer',
    { ...RAW, cues: every(200, 700, (context) => transfer(context, { kind: 'transfer', to: undefined })) },
  ],
  ['raft.request-vote', { ...RAW, fromMs: 0 }],
  ['raft.vote', { ...RAW, fromMs: 0 }],
  ['raft.start', RESTARTED],
  ['raft.snapshot-', LAGGARD],
  ['raft.install', LAGGARD],
  ['raft.snapshot', SNAPSHOTS],
  ['raft.compaction', SNAPSHOTS],
  ['raft', RAW],
  ['wal.segment', LONG_LOG],
  ['wal.removal', LONG_LOG],
  ['wal', RAW],
  ['database.rollback', { ...BANK, precededBy: application('client.prepare.voted') }],
  ['database.evidence', { ...BANK, precededBy: application('database.commit.answered') }],
  ['database', BANK],
  // With databases alone, this process rolls back everything, and no coordinator is involved.
  ['client.abort', MIXED],
  ['client', BANK],
  ['kv.one-phase', { ...MIXED, size: { lone: 0.7 } }],
  // The store is in doubt when it starts.
  ['kv.start', { ...MIXED, precededBy: { point: 'kv.vote.sent', who: 'seats', downMs: 20 } }],
  ['kv.refused', { ...MIXED, size: { transactions: 200 } }],
  ['kv.abort', { ...MIXED, size: { transactions: 200 } }],
  ['kv.rollback', { ...MIXED, size: { transactions: 200 } }],
  // The commit gets no answer, and the application asks for the outcome after the restart.
  [
    'kv.unvoted',
    { ...MIXED, size: { lone: 0.7 }, precededBy: { point: 'kv.one-phase.before-write', who: 'seats', downMs: 20 } },
  ],
  ['kv', MIXED],
  // Only under load does a call fail, because its account stays locked.
  ['service.refused', { ...MIXED, size: { transactions: 200 } }],
  ['service.start', LEFT_BEHIND],
  ['service.inquiry', LEFT_BEHIND],
  ['service', MIXED],
  ['joining', JOINING],
]

/** Undefined when no scenario reaches the point. */
export function scenarioOf(name: FailpointName): CrashScenario | undefined {
  return SCENARIOS.find(([beginning]) => name.startsWith(beginning))?.[1]
}

/** An application that leaves its branches behind for some seconds. */
function application(point: FailpointName): NonNullable<CrashScenario['precededBy']> {
  return { point, who: 'app-', downMs: 3_000 }
}

function every(
  periodMs: number,
  fromMs: number,
  act: (context: FaultContext) => void,
): NonNullable<CrashScenario['cues']> {
  return Array.from({ length: 20 }, (_, index) => ({ atMs: fromMs + index * periodMs, act }))
}

/** Stops a follower, and starts it again. */
function away(context: FaultContext, downMs: number): void {
  const { leader, nodes } = context.fleet
  const follower = nodes.find((node) => node !== leader && node.process !== undefined)
  follower?.crash('power')
  context.world.after(downMs, () => follower?.start())
}

function killLeader({ fleet, world }: FaultContext): void {
  const { leader } = fleet
  leader?.crash('killed')
  world.after(300, () => leader?.start())
}

/** An operator acknowledges something that needs no acknowledgement. This record changes nothing. */
function order({ fleet, world }: FaultContext): void {
  const { process, server } = fleet.leader ?? {}
  if (process === undefined || server === undefined) return
  const record = { kind: 'acknowledged', txid: SEEN, by: 'operator', reason: 'seen', atMs: 0 } as const
  world.dispatch(process, () => server.coordinator.record(record, () => {}))
}
