import type { NodeId } from '../../base/index.ts'
import type { LogIndex, Term } from '../../protocol/index.ts'
import type { Member, MembersView } from '../decision-log/index.ts'
import { formatEndpoint } from '../decision-log/index.ts'
import { type Configuration, type RaftStatus, simpleConfiguration } from '../raft/index.ts'
import type { RunningNode } from './values.ts'

// Presents a fleet whose log is in etcd in the same status types as the built-in Raft.

export interface FleetFacts {
  readonly nodeId: NodeId
  /** The configured coordinators. */
  readonly members: readonly Member[]
  /** The coordinators that are registered in etcd as running. */
  readonly running: readonly RunningNode[]
  readonly leader: NodeId | undefined
  readonly isLeading: boolean
  readonly term: number
  /** The last entry that this coordinator received. Everything in etcd is committed. */
  readonly lastIndex: number
  readonly appliedIndex: number
  /** The last entry that the newest snapshot covers. */
  readonly baseIndex: number
  readonly waitingBytes: number
}

/** The address of each member. The address that a running one has registered overrides the configured one. */
export function addressesOf({ members, running }: Pick<FleetFacts, 'members' | 'running'>): Map<NodeId, string> {
  const configured = members.map((member) => [member.nodeId, formatEndpoint(member)] as const)
  const own = running.map(({ node, address }) => [node, address] as const)
  return new Map([...configured, ...own].sort(([a], [b]) => a - b))
}

export function viewFleet(facts: FleetFacts): MembersView {
  const running = new Set([facts.nodeId, ...facts.running.map(({ node }) => node)])
  const members = [...addressesOf(facts)].map(([nodeId, address]) => ({
    nodeId,
    role: 'learner' as const,
    address,
    connected: running.has(nodeId),
    // etcd acknowledges entries, not the coordinators: so they have no replication lag.
    matchIndex: undefined,
    lag: undefined,
    alive: running.has(nodeId),
    doubtful: false,
    rebuilding: false,
  }))
  return {
    version: 0,
    leader: facts.leader,
    joint: false,
    changePending: false,
    members,
    retired: [],
    forcedBecause: undefined,
    removed: false,
    log: 'etcd',
  }
}

export function raftStatusOf(facts: FleetFacts): RaftStatus {
  const { nodeId, leader, isLeading, term, lastIndex, appliedIndex, baseIndex, waitingBytes } = facts
  const configuration: Configuration = simpleConfiguration([...addressesOf(facts).keys()])
  return {
    nodeId,
    role: isLeading ? 'leader' : 'follower',
    currentTerm: term as Term,
    votedFor: undefined,
    leader,
    commitIndex: lastIndex as LogIndex,
    lastApplied: appliedIndex as LogIndex,
    lastIndex: lastIndex as LogIndex,
    durableIndex: lastIndex as LogIndex,
    serving: isLeading,
    uncommittedBytes: waitingBytes,
    baseIndex: baseIndex as LogIndex,
    configuration,
    changePending: false,
    isNewLeader: false,
    doubtful: false,
    transferTarget: undefined,
    followers: [],
  }
}
