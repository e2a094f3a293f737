import { packageVersion } from '../../../base/package-files.ts'
import type { MembersView, MemberView } from '../../../consensus/decision-log/index.ts'
import { tenantsName } from '../../../protocol/index.ts'
import type {
  DecisionRates,
  LateDecisions,
  MemberStatus,
  NodeStatus,
  ParticipantStatus,
} from '../../admin-api/index.ts'
import type { CoordinatorStatus } from '../../commit/index.ts'
import type { ServerConfig } from '../../config/index.ts'
import { databaseLocationOf } from '../../config/index.ts'
import type { DeadlockStatus } from '../../deadlock/index.ts'
import type { ResolverStatus } from '../../resolver/index.ts'

const version = packageVersion()

interface StatusSources {
  readonly coordinator: CoordinatorStatus
  readonly resolver: ResolverStatus
  readonly deadlocks: DeadlockStatus
  /** Why a database's settings make transactions fail, or why a service does not acknowledge a decision. */
  readonly fatalOf: (resource: string) => string | undefined
  readonly config: ServerConfig
  readonly accessDigest: string
  readonly members: MembersView
  readonly participants: readonly ParticipantStatus[]
  readonly rates: DecisionRates | undefined
  /** By participant. */
  readonly late: ReadonlyMap<string, LateDecisions>
  readonly uptimeMs: number
  readonly residentBytes: number
  readonly wallMs: number
}

/** Builds the answer to `status`. */
export function makeStatus({
  coordinator,
  resolver,
  deadlocks,
  fatalOf,
  config,
  accessDigest,
  members,
  participants,
  rates,
  late,
  ...usage
}: StatusSources): NodeStatus {
  const { raft, bytesOnDisk, spaceLow, snapshot } = coordinator.log
  return {
    cluster: config.cluster,
    node: config.node,
    version,
    uptimeMs: Math.round(usage.uptimeMs),
    residentBytes: usage.residentBytes,
    wallMs: usage.wallMs,
    role: raft.role,
    serving: coordinator.leading,
    leader: raft.leader,
    term: raft.currentTerm,
    commitIndex: raft.commitIndex,
    lastApplied: raft.lastApplied,
    lastIndex: raft.lastIndex,
    log: {
      bytesOnDisk,
      spaceLow,
      ...(snapshot && { snapshotAtMs: usage.wallMs - snapshot.ageMs }),
      ...(config.log.kind === 'etcd' && { kind: 'etcd' }),
    },
    // The other members may report the removal before this node's log contains it.
    removed: members.removed || coordinator.log.removed === true,
    members: members.members.map(memberStatus),
    transactions: {
      preparing: coordinator.preparingCount,
      decided: coordinator.undeliveredCount,
      finished: coordinator.finishedCount,
      committed: coordinator.committedCount,
      aborted: coordinator.abortedCount,
      heuristics: coordinator.heuristicCount,
      settlements: coordinator.unacknowledgedCount,
    },
    ...(rates !== undefined && { rates }),
    deadlocks,
    guard: coordinator.guard,
    logId: coordinator.logId ?? null,
    orphans: resolver.orphans,
    resources: resolver.resources.map(({ name, inDoubtCount, oldestMs, error }) => ({
      name,
      ...(inDoubtCount !== undefined && { inDoubt: inDoubtCount }),
      oldestMs,
      error: error ?? fatalOf(name),
    })),
    configured: config.resources.flatMap(({ name, kind, url, tenants }) => {
      const names = new Set([name, tenants === true ? tenantsName({ name, kind }) : name])
      return [...names].map((each) => ({ name: each, kind, place: databaseLocationOf(url) }))
    }),
    unconfigured: resolver.unconfigured.map(({ participant, branchCount }) => ({
      name: participant,
      branches: branchCount,
    })),
    participants: withLate(participants, late),
    accessDigest,
    features: ['settlements'],
  }
}

/** Adds participants that have not connected since this coordinator started but have decisions to acknowledge. */
function withLate(known: readonly ParticipantStatus[], late: StatusSources['late']): readonly ParticipantStatus[] {
  const names = new Set(known.map(({ name }) => name))
  const others = [...late.keys()].filter((name) => !names.has(name)).map((name) => ({ name, instances: 0 }))
  return [...known, ...others].map((each) => {
    const decisions = late.get(each.name)
    return decisions === undefined ? each : { ...each, late: decisions }
  })
}

function memberStatus({ nodeId, role, address, connected, alive, lag, problems = [] }: MemberView): MemberStatus {
  return { node: nodeId, role, address: address ?? '', connected, alive, lag, problems }
}
