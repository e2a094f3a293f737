import type { NodeId } from '../../../base/index.ts'
import type { Hello, NodeIdentity, Rejected } from '../../../protocol/wire/index.ts'
import { rejectionOf } from '../../../protocol/wire/index.ts'
import type { MemberList } from '../../decision-log/index.ts'
import {
  NodeNotMemberError,
  NodeRemovedError,
  NodeRunsTwiceError,
  type NodeStoreChangedError,
} from '../../decision-log/index.ts'
import type { ReplicaOptions } from '../options.ts'
import { type IdentityError, type PeerIdentities, storeChanged } from './peer-identities.ts'

export interface PeerAdmissionOptions {
  readonly replica: ReplicaOptions
  readonly identities: PeerIdentities
  readonly members: () => MemberList
  /** This node's current identity. */
  readonly self: () => NodeIdentity
  /** This node lost a part of its log. */
  readonly hasLostLog: () => boolean
  /** The members are known here up to this entry. */
  readonly appliedIndex: () => number
  readonly conflictWith: (node: NodeIdentity) => NodeRunsTwiceError | undefined
}

type Objection = NodeNotMemberError | NodeRemovedError | NodeRunsTwiceError | IdentityError

/**
 * Decides which peers may connect to this node.
 *
 * 1. Members may, with the directory to which their id is bound.
 * 2. A removed node is refused as such, once its removal is confirmed.
 * 3. An unknown node may if its log reaches further than the entries applied here. Members may have been added that
 *    this node has not heard of, and one of them may be the only one that can send it the entry. (Thesis §4.1: servers
 *    accept requests from servers that are not in their configuration.) This does not bind its id to a directory. The
 *    exception is the only member of a group: if its log is intact, it knows all changes, so another node's entries
 *    belong to another log.
 */
export class PeerAdmission {
  readonly #options: PeerAdmissionOptions
  /** The last refusal of each node, so that a node that retries every few seconds is logged once. */
  readonly #refused = new Map<NodeId | undefined, string>()

  constructor(options: PeerAdmissionOptions) {
    this.#options = options
  }

  /** Returns undefined to accept the peer. @param from the peer's address, for the log */
  check({ clusterId, node }: Hello, from: string): Rejected | undefined {
    const { replica } = this.#options
    if (clusterId !== replica.clusterId)
      return rejectionOf('WRONG_CLUSTER', `this node belongs to cluster "${replica.clusterId}"`)
    const error =
      node === undefined ? new NodeNotMemberError('a peer must say which node it is') : this.#objectionTo(node)
    if (error === undefined) {
      this.#refused.delete(node?.nodeId)
      return undefined
    }
    if (this.#refused.get(node?.nodeId) !== error.code) {
      this.#refused.set(node?.nodeId, error.code)
      const details = { peer: node?.nodeId, code: error.code, remoteAddress: from }
      replica.logger.error(details, `refused a peer at ${from}: ${error.message}`)
    }
    return rejectionOf(error.code, 'fact' in error ? error.fact : error.message)
  }

  #objectionTo(node: NodeIdentity): Objection | undefined {
    const { replica, identities, members, self, appliedIndex, hasLostLog, conflictWith } = this.#options
    const { nodeId } = node
    if (nodeId === replica.nodeId) return objectionToOwnId(node, self())
    if (members().isDismissed(nodeId)) return new NodeRemovedError(nodeId)
    const isMember = members().isMember(nodeId) || members().isRetired(nodeId)
    const [first, ...others] = members().nodeIds
    const isAlone = first === replica.nodeId && others.length === 0 && !hasLostLog()
    if (!isMember && (isAlone || node.durableIndex <= appliedIndex())) return this.#notMember(nodeId)
    // In this order, because `check` must not record a refused node as one with a complete log.
    return conflictWith(node) ?? identities.check(node, identities.floorOf(nodeId), isMember)
  }

  #notMember(nodeId: NodeId): NodeNotMemberError {
    return new NodeNotMemberError(
      `node ${nodeId} is not a member of this group (${this.#options.members().nodeIds.join(', ') || 'none yet'}): ` +
        'add it, or correct its node id or the addresses that it dials',
    )
  }
}

/**
 * A node connected with this node's own id: it has a second directory, a copy of this one, or is this node itself at a
 * wrong address.
 */
function objectionToOwnId(
  node: NodeIdentity,
  self: NodeIdentity,
): NodeNotMemberError | NodeRunsTwiceError | NodeStoreChangedError {
  if (node.storeId !== self.storeId) return storeChanged(node, self.storeId)
  if (node.run !== undefined && node.run.incarnation !== self.run?.incarnation)
    return new NodeRunsTwiceError(node.nodeId)
  return new NodeNotMemberError(`node ${node.nodeId} dialled itself: correct the members' addresses`)
}
