import type { NodeId } from '../../../base/index.ts'
import { dial, type Endpoint, helloOf } from '../../../protocol/wire/index.ts'
import type { Member, MembersRequest } from '../../decision-log/index.ts'
import { formatEndpoint, isSameEndpoint, type MemberList } from '../../decision-log/index.ts'
import type { ReplicaOptions } from '../options.ts'

/**
 * The interval at which a leader compares the addresses in the member list with those at which it reaches the members.
 */
const REVIEW_MS = 1000

export interface MovedMembersOptions {
  readonly replica: ReplicaOptions
  readonly members: () => MemberList
  /** The address of the connection to a member. */
  readonly endpointOf: (nodeId: NodeId) => Endpoint | undefined
  /** The store id to which a member's id is bound. */
  readonly storeIdOf: (nodeId: NodeId) => string | undefined
  readonly change: (request: MembersRequest) => Promise<void>
}

interface Move {
  readonly nodeId: NodeId
  readonly listed: Endpoint
  readonly found: Endpoint
}

/**
 * Corrects the replicated member list after members came back at new addresses. The leader knows the new addresses from
 * its configuration file. Clients and `members list` then learn them from the list.
 *
 * 1. An address is replaced only if it no longer leads to the member, and the new one does. So a configuration file
 *    with old addresses changes nothing.
 * 2. An address that entered the list after this process read its configuration file is newer than the file, and stays.
 *    An operator may announce an address before the member moves there.
 */
export class MovedMembers {
  readonly #options: MovedMembersOptions
  /** Members whose listed address changed since this process started. */
  readonly #announced = new Set<NodeId>()
  #reviewedAtMs = Number.NEGATIVE_INFINITY
  #isReviewing = false

  constructor(options: MovedMembersOptions) {
    this.#options = options
  }

  /** Called when a configuration takes effect that is newer than this process. */
  noteChange(before: MemberList, after: MemberList): void {
    for (const [nodeId, endpoint] of after.details) {
      const known = before.details.get(nodeId)
      if (known !== undefined && !isSameEndpoint(known, endpoint)) this.#announced.add(nodeId)
    }
  }

  /** Called regularly on the leader. Returns at once; corrections are made in the background. */
  review(): void {
    const nowMs = this.#options.replica.clock.monotonicMs()
    if (this.#isReviewing || nowMs - this.#reviewedAtMs < REVIEW_MS) return
    this.#reviewedAtMs = nowMs
    const moves = this.#moves()
    if (moves.length === 0) return
    this.#isReviewing = true
    const over = (): void => {
      this.#isReviewing = false
    }
    // A failed change is tried again at the next review.
    this.#correct(moves).then(over, over)
  }

  #moves(): readonly Move[] {
    const { replica, members, endpointOf } = this.#options
    const own = replica.members.find(({ nodeId }) => nodeId === replica.nodeId)
    return [...members().details].flatMap(([nodeId, listed]) => {
      const found = nodeId === replica.nodeId ? own : endpointOf(nodeId)
      if (found === undefined || isSameEndpoint(found, listed) || this.#announced.has(nodeId)) return []
      return [{ nodeId, listed, found }]
    })
  }

  async #correct(moves: readonly Move[]): Promise<void> {
    const { replica, change } = this.#options
    const proven = await Promise.all(moves.map((move) => this.#isProven(move)))
    const moved = moves.filter((_, at) => proven[at])
    if (moved.length === 0) return
    for (const { nodeId, listed, found } of moved) {
      const [from, to] = [formatEndpoint(listed), formatEndpoint(found)]
      replica.logger.info(
        { member: nodeId, from, to },
        `node ${nodeId} moved from ${from} to ${to}: updating the member list`,
      )
    }
    await change({ kind: 'move', moved: moved.map(({ nodeId, found }): Member => ({ nodeId, ...found })) })
  }

  async #isProven({ nodeId, listed, found }: Move): Promise<boolean> {
    const [isAtListed, isAtFound] = await Promise.all([this.#leadsTo(listed, nodeId), this.#leadsTo(found, nodeId)])
    return isAtFound && !isAtListed
  }

  /** Connects as a client, because this node could not connect to itself as a peer. */
  async #leadsTo({ host, port }: Endpoint, nodeId: NodeId): Promise<boolean> {
    const { replica, storeIdOf } = this.#options
    const { network, tls, clock, clusterId } = replica
    if (network === undefined) return false
    const hello = helloOf({ role: 'client', name: `node-${replica.nodeId}`, clusterId })
    try {
      const connection = await dial({ network, host, port, tls, clock, hello })
      connection.close('this connection only checked the address')
      const { node } = connection.remote
      return node?.nodeId === nodeId && node.storeId === storeIdOf(nodeId)
    } catch {
      return false
    }
  }
}
