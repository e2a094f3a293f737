import type { MemberRole } from '../decision-log/index.ts'
import type { LogDivergedError, StateMachineError } from './errors.ts'
import type { LogNode } from './log-node.ts'

/** The log, as one node sees it. */
export interface LogStatus {
  readonly node: number
  /** The node that leads; undefined while none is known. */
  readonly leader: number | undefined
  /** Raft's term: increases with each election. */
  readonly term: number
  /** The last entry that this node's machine has applied. */
  readonly appliedIndex: number
  /** Bytes of the log and the snapshot on this node's disk. */
  readonly bytesOnDisk: number
  readonly members: readonly LogMember[]
  /** The problem that state verification has found, if any: the nodes differ, or the state cannot be stored. */
  readonly stateError: LogDivergedError | StateMachineError | undefined
}

export interface LogMember {
  readonly node: number
  /** `host:port`; undefined while this node does not know it. */
  readonly address: string | undefined
  /** `learner`: it gets the log, and votes once it has all of it. `leaving`: it is being removed. */
  readonly role: MemberRole
  /** This node is connected to the member, or is the member. */
  readonly connected: boolean
  /** Why this node cannot connect to it. */
  readonly failure: string | undefined
  /** How many entries it lacks. Only the leader knows. */
  readonly lag: number | undefined
}

export function logStatusOf({ replica, leader, stateChecks }: LogNode): LogStatus {
  const { raft, bytesOnDisk } = replica.status()
  return {
    node: raft.nodeId,
    leader,
    term: raft.currentTerm,
    appliedIndex: replica.appliedIndex,
    bytesOnDisk,
    stateError: stateChecks.problem,
    members: replica.members().members.map(({ nodeId, address, role, connected, failure, lag }) => ({
      node: nodeId,
      address,
      role,
      connected,
      failure,
      lag,
    })),
  }
}
