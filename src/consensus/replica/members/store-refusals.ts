import type { NodeId } from '../../../base/index.ts'
import type { HandshakeRejectedError } from '../../../protocol/wire/index.ts'
import { NodeStoreChangedError, NodeStoreOldError } from '../../decision-log/index.ts'
import { type Configuration, hasQuorum, votersOf } from '../../raft/index.ts'
import type { IdentityError } from './peer-identities.ts'

/**
 * Counts the peers that refuse this node because of its data directory, and decides when this node must stop.
 *
 * - NODE_STORE_OLD, from any peer: that peer knows this directory, and has this node's acknowledgement of an entry that
 *   is missing here. That cannot be a mistake of the peer, and another vote of this node could lose a decision.
 * - NODE_STORE_CHANGED may be a mistake of the peer: this node may have been started with a wrong directory when the
 *   two first connected. So a single peer can only refuse its own connections. This node stops when enough voters
 *   refuse it that the others are not a quorum: then it is useless, and most of the group says that it is not the node
 *   that they know.
 */
export class StoreRefusals {
  readonly #by = new Set<NodeId>()

  /** The peer accepted this node's identity. */
  acceptedBy(peer: NodeId): void {
    this.#by.delete(peer)
  }

  /** @returns the error to stop with, if this node must stop */
  refusedBy(
    peer: NodeId,
    error: HandshakeRejectedError,
    configuration: Configuration,
    contacts: readonly NodeId[],
  ): IdentityError | undefined {
    if (error.peerCode === 'NODE_STORE_OLD') return new NodeStoreOldError(error.message, { cause: error })
    if (error.peerCode !== 'NODE_STORE_CHANGED') return undefined
    this.#by.add(peer)
    if (this.#restIsQuorum(configuration, contacts)) return undefined
    return new NodeStoreChangedError(error.message, { cause: error })
  }

  #restIsQuorum(configuration: Configuration, contacts: readonly NodeId[]): boolean {
    // A node that waits to be added knows only the nodes in its configuration file.
    const known = votersOf(configuration).length > 0 ? configuration : { voters: contacts, votersOutgoing: [] }
    return known.voters.length === 0 || hasQuorum(known, (voter) => !this.#by.has(voter))
  }
}
