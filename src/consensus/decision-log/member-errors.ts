import { ConcordatError, type NodeId } from '../../base/index.ts'
import type { ConfigurationRefusal } from '../raft/index.ts'

/** Why the members cannot be changed: Raft's reasons, and additional ones of the replica. */
export type MemberRefusal =
  | Exclude<ConfigurationRefusal, 'notLeader'>
  /** The voters that are alive now would not be a majority of the new voters. */
  | 'quorumUnsafe'
  /** A member runs a release that does not support membership changes. */
  /** The leader can't connect to the node that should vote. */
  | 'noAnswer'
  /** The request names a node that is not a member, or already is one. */
  | 'unknownMember'
  /** The address is that of another member. */
  | 'addressTaken'
  /** This log was opened without a network. */
  | 'alone'

interface RefusalDetails {
  readonly code: string
  readonly retryable: boolean
  readonly says: string
}

const REFUSALS: Readonly<Record<MemberRefusal, RefusalDetails>> = {
  notServing: {
    code: 'MEMBERS_NOT_READY',
    retryable: true,
    says: 'the leader has only just been elected; try again in a moment',
  },
  changePending: {
    code: 'MEMBERS_CHANGE_PENDING',
    retryable: true,
    says: 'another change of the members is in progress; try again when it is done',
  },
  transferring: {
    code: 'MEMBERS_TRANSFERRING',
    retryable: true,
    says: 'the leadership is being transferred; try again at the new leader',
  },
  malformed: {
    code: 'MEMBERS_MALFORMED',
    retryable: false,
    says: 'a node is named twice, or no voter would be left',
  },
  retired: {
    code: 'NODE_ID_RETIRED',
    retryable: false,
    says: 'an id that was removed is never used again, because votes and acknowledgements of the removed node may still arrive; choose a new id and an empty directory',
  },
  notCaughtUp: {
    code: 'MEMBERS_NOT_CAUGHT_UP',
    retryable: true,
    says: 'a learner must have almost the whole log before it votes, or it would delay commits; wait, and check its lag',
  },
  noAnswer: {
    code: 'MEMBERS_NO_ANSWER',
    retryable: true,
    says: 'the leader cannot connect to the new voter at its address in the list of members. Start the node, or correct the address with members add',
  },
  unchanged: {
    code: 'MEMBERS_UNCHANGED',
    retryable: false,
    says: 'the members are already as requested; nothing was done',
  },
  quorumUnsafe: {
    code: 'MEMBERS_QUORUM_UNSAFE',
    retryable: false,
    says: 'too few of the resulting voters are alive to make a majority, so nothing could be decided. Bring nodes back first, or force the change with a reason',
  },
  unknownMember: {
    code: 'MEMBERS_UNKNOWN_MEMBER',
    retryable: false,
    says: 'a node is not the member, learner or voter that this change needs; see concordat members list',
  },
  addressTaken: {
    code: 'MEMBERS_ADDRESS_TAKEN',
    retryable: false,
    says: 'two members cannot have the same address',
  },
  alone: {
    code: 'MEMBERS_ALONE',
    retryable: false,
    says: 'this log is embedded in one process, without a network; it has no other members',
  },
}

/** The requested change of the members is impossible, or not possible now. Nothing was done. */
export class MembersRefusedError extends ConcordatError {
  readonly code: string
  override readonly retryable: boolean
  readonly reason: MemberRefusal
  /** The nodes that the reason is about. */
  readonly nodes: readonly NodeId[]

  constructor(reason: MemberRefusal, nodes: readonly NodeId[] = [], detail = '') {
    const { code, retryable, says } = REFUSALS[reason]
    const about = nodes.length === 0 ? '' : ` (node ${nodes.join(', node ')})`
    const known = reason === 'unknownMember' ? `${detail}; see concordat members list` : `${says}. ${detail}`
    super(`the members were not changed${about}: ${detail === '' ? says : known}`)
    this.code = code
    this.retryable = retryable
    this.reason = reason
    this.nodes = nodes
  }
}

/** The leader stopped leading during a change, which may still take effect. */
export class MembersOutcomeUnknownError extends ConcordatError {
  readonly code = 'MEMBERS_OUTCOME_UNKNOWN'
  override readonly retryable = true
  readonly leader: NodeId | undefined

  constructor(leader: NodeId | undefined) {
    super('this node stopped leading during the change, which may still take effect; check the list of members')
    this.leader = leader
  }
}

const TRANSFER_FAILURES = {
  busy: 'another transfer is in progress',
  noTarget: 'no live voter has enough of the log to take over',
  timeout: 'the other node did not take over within an election timeout',
  unfit: 'that node is less fit to lead than this one',
  // With the log in etcd, where the leader steps down first.
  alone: 'no other coordinator is running',
  notTaken: 'no other coordinator took over in time',
  noLeader: 'this node stepped down, and knows of no new leader yet',
} as const

/** The leadership was not transferred. This node continues to lead, unless the reason is `noLeader`. */
export class TransferFailedError extends ConcordatError {
  readonly code = 'TRANSFER_FAILED'
  override readonly retryable = true
  readonly reason: keyof typeof TRANSFER_FAILURES

  /**
   * @param target the requested new leader; undefined for any
   * @param detail why that node cannot be reached, or what is wrong with it
   */
  constructor(reason: keyof typeof TRANSFER_FAILURES, target?: NodeId, detail?: string) {
    const why = target === undefined ? TRANSFER_FAILURES[reason] : describeTarget(reason, target, detail)
    super(
      reason === 'noLeader'
        ? `the transfer is incomplete: ${why}. Check etcd, and run concordat status.`
        : `the leadership was not transferred: ${why}. This node continues to lead.`,
    )
    this.reason = reason
  }
}

function describeTarget(reason: keyof typeof TRANSFER_FAILURES, target: NodeId, detail: string | undefined): string {
  if (reason === 'unfit' && detail !== undefined) return `node ${target} ${detail}`
  if (reason !== 'noTarget') return TRANSFER_FAILURES[reason]
  const known = detail === undefined ? '' : ` (${detail})`
  return `node ${target} is not alive, or lacks too much of the log to take over${known}`
}

/** This node was removed from the group and no longer takes part. */
export class NodeRemovedError extends ConcordatError {
  readonly code = 'NODE_REMOVED'

  constructor(nodeId: NodeId) {
    super(
      `node ${nodeId} was removed from the group, and its id is never used again. Stop it. To bring the machine back, ` +
        'give it a new node id and an empty directory, and add it.',
    )
  }
}

/**
 * Two processes use one node id at the same time: a copied directory was started, or a dead connection has not been
 * detected yet.
 */
export class NodeRunsTwiceError extends ConcordatError {
  readonly code = 'NODE_RUNS_TWICE'
  override readonly retryable = true

  constructor(nodeId: NodeId) {
    super(
      `another process already runs as node ${nodeId}. If it is a copy of the directory, stop one of them: a copy is not a ` +
        'second node. If the node was only restarted, the error clears within seconds.',
    )
  }
}
