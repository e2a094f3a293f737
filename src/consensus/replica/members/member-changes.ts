import type { NodeId } from '../../../base/index.ts'
import type { LogIndex } from '../../../protocol/index.ts'
import type { ChangeOptions, MemberList } from '../../decision-log/index.ts'
import {
  encodeMemberContext,
  MembersOutcomeUnknownError,
  type MembersPlan,
  MembersRefusedError,
  type MembersRequest,
  NotLeaderError,
  planMembers,
} from '../../decision-log/index.ts'
import {
  type ConfigurationTarget,
  isJoint,
  membersOf,
  type RaftEffect,
  type RaftStatus,
  votersOf,
} from '../../raft/index.ts'
import type { NodeContext } from '../node-context.ts'
import type { PeerLinks } from './peer-links.ts'

export interface MemberChangesOptions extends NodeContext {
  readonly hasNetwork: boolean
  readonly members: () => MemberList
  readonly links: Pick<PeerLinks, 'isConnected' | 'missed' | 'failureOf'>
  /** The store id to which a node id is bound, while the node is connected. */
  readonly storeIdOf: (nodeId: NodeId) => string | undefined
}

interface Pending {
  readonly resolve: () => void
  readonly reject: (error: Error) => void
  /** The entry of the change; undefined until Raft has accepted it. */
  index: LogIndex | undefined
}

/** Longer reasons are truncated. */
const REASON_CHARACTERS_MAX = 500

/** Carries out membership changes, one at a time, from the request until they are in force. */
export class MemberChanges {
  readonly #options: MemberChangesOptions
  #pending: Pending | undefined

  constructor(options: MemberChangesOptions) {
    this.#options = options
  }

  /**
   * Resolves when the new members are in force and a quorum of them knows it, so that no removed node is needed any
   * more.
   *
   * @throws MembersRefusedError when nothing was done, NotLeaderError, or MembersOutcomeUnknownError when this node
   * stops leading during the change
   */
  async change(request: MembersRequest, { force }: ChangeOptions = {}): Promise<void> {
    const { members, status, enqueue } = this.#options
    const raft = status()
    if (raft.role !== 'leader') throw new NotLeaderError(raft.leader)
    if (this.#pending !== undefined) throw new MembersRefusedError('changePending')
    const plan = planMembers(members(), request)
    if (!this.#options.hasNetwork) throw new MembersRefusedError('alone')
    if (force === undefined) {
      if (request.kind === 'promote') this.#checkReachable(request.nodeId)
      this.#checkQuorum(plan.target, raft)
    }
    const context = encodeMemberContext({
      details: this.#detailsOf(plan),
      forcedBecause: force?.reason.slice(0, REASON_CHARACTERS_MAX),
    })
    await new Promise<void>((resolve, reject) => {
      this.#pending = { resolve, reject, index: undefined }
      // Raft refuses a change that keeps the same members, unless it is forced. A change of addresses alone is such a
      // change.
      enqueue({
        kind: 'changeConfiguration',
        target: plan.target,
        context,
        force: force !== undefined || (plan.isMove && this.#keepsRoles(plan.target)),
      })
    })
  }

  /** Raft accepted the change. */
  proposed({ index }: Extract<RaftEffect, { kind: 'configurationProposed' }>): void {
    if (this.#pending !== undefined) this.#pending.index = index
  }

  refused({ reason, leader, nodes }: Extract<RaftEffect, { kind: 'configurationRefused' }>): void {
    this.#fail(reason === 'notLeader' ? new NotLeaderError(leader) : new MembersRefusedError(reason, nodes))
  }

  /** New members are in force here, or the current ones are confirmed. */
  inForce({ configuration, index, confirmed }: MemberList): void {
    const pending = this.#pending
    if (pending?.index === undefined || index < pending.index || isJoint(configuration) || !confirmed) return
    this.#pending = undefined
    pending.resolve()
  }

  /** This node stopped leading. */
  leadershipLost(leader: NodeId | undefined): void {
    // Raft will refuse a change that it has not processed yet.
    if (this.#pending?.index !== undefined) this.#fail(new MembersOutcomeUnknownError(leader))
  }

  close(): void {
    this.#fail(new MembersOutcomeUnknownError(undefined))
  }

  #fail(error: Error): void {
    const pending = this.#pending
    this.#pending = undefined
    pending?.reject(error)
  }

  /**
   * A voter must be reachable at its address, not only reach the leader: otherwise it could not lead, and applications
   * could not find it.
   */
  #checkReachable(nodeId: NodeId): void {
    const { links } = this.#options
    const why = links.missed.includes(nodeId) ? links.failureOf(nodeId) : undefined
    if (why !== undefined) throw new MembersRefusedError('noAnswer', [nodeId], why)
  }

  /** A change must not leave fewer live voters than a majority. */
  #checkQuorum({ voters }: ConfigurationTarget, status: RaftStatus): void {
    // The connection of a dead process closes at once, while its last response counts for an election timeout.
    const { nodeId: self, links, members } = this.#options
    const dead = voters.filter((voter) => !isAlive(voter, status) || (voter !== self && !links.isConnected(voter)))
    // A node that has just been started counts as one that has not caught up yet: waiting helps.
    const silent = dead.filter((voter) => !votersOf(members().configuration).includes(voter))
    if (silent.length > 0 && isMajority(voters.length - dead.length + silent.length, voters.length))
      throw new MembersRefusedError('notCaughtUp', silent)
    if (isMajority(voters.length - dead.length, voters.length) || voters.length === 0) return
    const connected = dead.filter((voter) => links.isConnected(voter))
    if (status.isNewLeader && isMajority(voters.length - dead.length + connected.length, voters.length))
      throw new MembersRefusedError('notServing')
    throw new MembersRefusedError(
      'quorumUnsafe',
      dead,
      'The nodes named here do not answer, or lost a part of their log',
    )
  }

  #detailsOf({ target, details }: MembersPlan): MembersPlan['details'] {
    const { members, storeIdOf } = this.#options
    // Outgoing voters are still dialled until the change is complete.
    const wanted = new Set([...target.voters, ...target.learners, ...membersOf(members().configuration)])
    return new Map(
      [...details].flatMap(([nodeId, known]) =>
        wanted.has(nodeId) ? [[nodeId, { ...known, storeId: known.storeId ?? storeIdOf(nodeId) }]] : [],
      ),
    )
  }

  #keepsRoles({ voters, learners }: ConfigurationTarget): boolean {
    const present = this.#options.members().configuration
    return isSameSet(voters, present.voters) && isSameSet(learners, present.learners)
  }
}

/** True when this voter could take part in a decision now. */
function isAlive(voter: NodeId, { nodeId, doubtful, followers }: RaftStatus): boolean {
  if (voter === nodeId) return !doubtful
  const follower = followers.find((each) => each.nodeId === voter)
  return follower?.recentlyActive === true && !follower.doubtful
}

function isSameSet(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((nodeId) => b.includes(nodeId))
}

function isMajority(count: number, of: number): boolean {
  return count * 2 > of
}
