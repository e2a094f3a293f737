import type { NodeStatus } from '../../coordinator/admin-api/index.ts'
import { resourceOfJoined } from '../../protocol/index.ts'
import type { DatabaseSample } from './database-poller.ts'
import { PARTICIPANTS_MAX } from './participant-labels.ts'

type Labels = Readonly<Record<string, string | number>>
/** A value with its labels, for each series of a gauge. */
type Reading = readonly [value: number, labels?: Labels]
/** What the leader last saw in each database. */
type DatabaseSamples = ReadonlyMap<string, DatabaseSample>

/** Inputs that `status` does not contain. */
export interface GaugeInputs {
  readonly databaseSamples: DatabaseSamples
  readonly sampledAtMs: ReadonlyMap<string, number>
  readonly freeBytes: number | undefined
}

interface GaugeDefinition {
  readonly name: string
  readonly help: string
  /** Reported only by the leader: another coordinator has stale values from its last term as leader. */
  readonly isLeaderOnly?: boolean
  readonly read: (status: NodeStatus, inputs: GaugeInputs) => readonly Reading[]
}

const one = (value: number | boolean | undefined): readonly Reading[] => (value === undefined ? [] : [[Number(value)]])

/** Gauges that are computed from `status` at each scrape. */
export const GAUGES: readonly GaugeDefinition[] = [
  {
    name: 'build_info',
    help: 'Always 1; the labels say which coordinator this is',
    read: ({ version, cluster, node }) => [[1, { version, cluster, node }]],
  },
  { name: 'leading', help: '1 while this coordinator decides', read: ({ serving }) => one(serving) },
  { name: 'leader_known', help: '1 while it hears from a leader', read: ({ leader }) => one(leader !== undefined) },
  {
    name: 'voters',
    help: 'Coordinators whose majority decides',
    read: ({ members }) => one(members.filter(({ role }) => role !== 'learner').length),
  },
  {
    name: 'voters_alive',
    help: 'Those that the leader reaches, itself included; 0 on others',
    read: ({ members, serving, node }) => {
      const alive = members.filter((member) => member.role !== 'learner' && (member.connected || member.node === node))
      return one(serving ? alive.length : 0)
    },
  },
  {
    name: 'member_lag_entries',
    help: 'Log entries that a member has not acknowledged yet; known to the leader',
    read: ({ members }) =>
      members.flatMap(({ node, lag }) => (lag === undefined ? [] : [[lag, { member: node }] as const])),
  },
  { name: 'log_commit_index', help: 'The newest decided log entry', read: ({ commitIndex }) => one(commitIndex) },
  { name: 'log_applied_index', help: 'The newest applied log entry', read: ({ lastApplied }) => one(lastApplied) },
  { name: 'log_bytes', help: 'Size of the log on disk', read: ({ log }) => one(log.bytesOnDisk) },
  { name: 'data_free_bytes', help: 'Free space on the disk of the log', read: (_, { freeBytes }) => one(freeBytes) },
  {
    name: 'snapshot_timestamp_seconds',
    help: 'When the newest snapshot was taken',
    read: ({ log }) => one(log.snapshotAtMs && log.snapshotAtMs / 1000),
  },
  {
    name: 'disk_low',
    help: '1 while the disk has too little space for new transactions',
    read: ({ log }) => one(log.spaceLow),
  },
  {
    name: 'transactions_open',
    help: 'Transactions without a decision (preparing), or with branches that have not acknowledged it (decided)',
    read: ({ transactions: { preparing, decided } }) => [
      [preparing, { state: 'preparing' }],
      [decided, { state: 'decided' }],
    ],
  },
  {
    name: 'in_doubt_branches',
    help: 'Prepared branches at the last scan of a database; late acknowledgements of a service or store',
    isLeaderOnly: true,
    read: (status) => perParticipant(knownParticipants(status).map(({ name, inDoubt }) => [name, inDoubt])),
  },
  {
    name: 'oldest_in_doubt_seconds',
    help: 'Age of the oldest of them, 0 without one. Its locks may hold up others',
    isLeaderOnly: true,
    read: (status) =>
      perParticipant(
        knownParticipants(status).map(({ name, oldestMs }) => [name, (oldestMs ?? 0) / 1000]),
        Math.max,
      ),
  },
  {
    name: 'orphaned_branches',
    help: 'Prepared branches that this log cannot decide, so that they keep their locks until an operator ends them',
    isLeaderOnly: true,
    read: (status) => {
      const counts = new Map(knownParticipants(status).map(({ name }) => [name, 0]))
      for (const { name, count } of status.orphans) counts.set(name, count)
      return perParticipant([...counts])
    },
  },
  {
    name: 'participant_up',
    help: '0 while the leader cannot inspect a database, or its settings make transactions fail',
    isLeaderOnly: true,
    read: ({ resources }) =>
      perParticipant(
        resources.map(({ name, error }) => [name, error === undefined ? 1 : 0]),
        Math.min,
      ),
  },
  {
    name: 'participant_looked_timestamp_seconds',
    help: 'When a database last reported its blocked sessions',
    isLeaderOnly: true,
    read: (_status, { sampledAtMs }) =>
      perParticipant(
        [...sampledAtMs].map(([name, atMs]) => [name, atMs / 1000]),
        Math.min,
      ),
  },
  {
    name: 'blocked_sessions',
    help: 'Sessions of a database that wait behind prepared branches',
    isLeaderOnly: true,
    read: (_status, { databaseSamples }) => perDatabase(databaseSamples, ({ blockedSessions }) => blockedSessions),
  },
  {
    name: 'prepared_slots',
    help: 'How many transactions a server can keep prepared, those of others included; none where it has no limit',
    isLeaderOnly: true,
    read: (_status, { databaseSamples }) => perDatabase(databaseSamples, ({ slots }) => slots?.max),
  },
  {
    name: 'prepared_slots_used',
    help: 'How many are in use',
    isLeaderOnly: true,
    read: (_status, { databaseSamples }) => perDatabase(databaseSamples, ({ slots }) => slots?.used),
  },
  {
    name: 'vacuum_held_xids',
    help: 'How many transaction ids ago a prepared branch began that holds back vacuum',
    isLeaderOnly: true,
    read: (_status, { databaseSamples }) => perDatabase(databaseSamples, ({ vacuumHeldXids }) => vacuumHeldXids),
  },
  {
    name: 'findings_unacknowledged',
    help: 'Branches that did not end as decided and wait for an operator',
    read: ({ transactions }) => one(transactions.heuristics + transactions.settlements),
  },
  {
    name: 'guard_active',
    help: '1 while transactions of a lost part of the log stay undecided',
    read: ({ guard }) => one(guard !== undefined),
  },
]

/**
 * The participants whose branches the leader knows. A database is left out before its first scan and after a failed
 * one: zero would claim that it holds no branch. The resolver does not scan stores and connected services, so their
 * overdue acknowledgements count instead.
 */
function knownParticipants({ resources, participants }: NodeStatus) {
  const others = participants
    .filter(({ name }) => resourceOfJoined(name) === undefined && !resources.some((each) => each.name === name))
    .map(({ name, late }) => ({ name, inDoubt: late?.count ?? 0, oldestMs: late?.oldestMs }))
  const scanned = resources.flatMap(({ inDoubt, ...rest }) => (inDoubt === undefined ? [] : [{ ...rest, inDoubt }]))
  return [...scanned, ...others]
}

/** One series for each database that has the value. */
function perDatabase(
  databaseSamples: DatabaseSamples,
  valueIn: (sample: DatabaseSample) => number | undefined,
): readonly Reading[] {
  return perParticipant(
    [...databaseSamples].flatMap(([name, sample]) => [[name, valueIn(sample)] as const]).filter(isKnown),
  )
}

function isKnown(entry: readonly [string, number | undefined]): entry is readonly [string, number] {
  return entry[1] !== undefined
}

/** One series for each participant; those beyond the limit share one. */
function perParticipant(
  values: readonly (readonly [name: string, value: number])[],
  merge: (...values: number[]) => number = (a, b) => a + b,
): readonly Reading[] {
  const others = values.slice(PARTICIPANTS_MAX).map(([, value]) => value)
  const shown = values.slice(0, PARTICIPANTS_MAX).map(([participant, value]) => [value, { participant }] as const)
  return others.length === 0 ? shown : [...shown, [others.reduce((a, b) => merge(a, b)), { participant: 'other' }]]
}
