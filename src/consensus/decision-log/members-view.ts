import type { NodeId } from '../../base/index.ts'

/** A health problem of a member, worded for operators. */
export interface MemberProblem {
  readonly kind: 'unreachable' | 'clientsMiss' | 'diskFull' | 'clockOff' | 'answersMissed'
  /** Two or three words for a column. */
  readonly state: string
  /** The problem and its consequence, as a predicate that follows "node 3". */
  readonly message: string
  readonly advice: string
}

/** A member's role. `learner`: receives the log only. `leaving`: an outgoing voter. */
export type MemberRole = 'voter' | 'learner' | 'leaving'

/** One member, as one node sees it. */
export interface MemberView {
  readonly nodeId: NodeId
  readonly role: MemberRole
  /** `host:port`; undefined when this node does not know it yet. */
  readonly address: string | undefined
  /** This node is connected to the member, or is the member. */
  readonly connected: boolean
  /** Why this node cannot connect to it. */
  readonly failure?: string | undefined
  /** Its log is known to equal the leader's up to here. Only the leader knows this and the next three fields. */
  readonly matchIndex: number | undefined
  /** The number of entries that it has not acknowledged. */
  readonly lag: number | undefined
  /** It answered recently. */
  readonly alive: boolean | undefined
  /** It lost a part of its log, and counts towards no quorum until it has been rebuilt. */
  readonly doubtful: boolean | undefined
  /** It was a voter and lost a part of its log. The leader promotes it again once it has caught up. */
  readonly rebuilding: boolean
  /** Why it should not lead, according to the members' health reports. */
  readonly problems?: readonly MemberProblem[]
}

/** The members, as one node sees them. */
export interface MembersView {
  /** The log entry with these members. Increases with each change; 0 for the group's first members. */
  readonly version: number
  readonly leader: NodeId | undefined
  /** The configuration is joint: decisions need majorities of both the old and the new voters. */
  readonly joint: boolean
  /** Only on the leader: another change must wait. */
  readonly changePending: boolean
  readonly members: readonly MemberView[]
  /** The ids of removed nodes, which are never used again. */
  readonly retired: readonly NodeId[]
  /** The operator's reason for skipping the safety checks in the last change; undefined if they were not skipped. */
  readonly forcedBecause: string | undefined
  /** This node itself was removed. */
  readonly removed: boolean
  /** The log is in etcd: its members vote, the coordinators do not. */
  readonly log?: 'etcd'
}
