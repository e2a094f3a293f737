import type { NodeId } from '../../../base/index.ts'
import type { RaftMessage } from '../../../protocol/index.ts'
import {
  type Connection,
  type Endpoint,
  HandshakeRejectedError,
  type Message,
  type NodeIdentity,
  PROTOCOL_MINOR,
} from '../../../protocol/wire/index.ts'
import { formatEndpoint, NodeRunsTwiceError } from '../../decision-log/index.ts'
import { PeerLink, type PeerLinkOptions } from './peer-link.ts'

export interface PeerLinksOptions extends Pick<PeerLinkOptions, 'replica' | 'identities' | 'identity'> {
  readonly onMessage: (message: RaftMessage) => void
  /** A peer reported its health (fleet-health.ts). */
  readonly onHealth: (from: NodeId, facts: string) => void
  /** This node dialled the peer, and the peer accepted its identity. */
  readonly onAccepted: (peer: NodeId) => void
  /** The connection that this node dialled ended. Called again when the connection that the peer dialled ends too. */
  readonly onUnreachable: (peer: NodeId) => void
  /** The peer refused this node; `code` says why. */
  readonly onRejected: (peer: NodeId, error: HandshakeRejectedError) => void
}

/** The method of the message with a member's health. */
const HEALTH_METHOD = 'health'
/**
 * After this time without a successful connection, a peer counts as unreachable (`missed`). A restart takes less time.
 */
const MISSED_MS = 2_000

/** A peer's address and the state of its connection, for status pages. */
export interface PeerState {
  readonly nodeId: NodeId
  readonly address: string
  readonly connected: boolean
}

/**
 * The connections between the members. Each node dials every other one, and sends on the connection that it dialled. If
 * it cannot reach a node, or does not know its address yet, it answers on the connection that the other node dialled.
 *
 * The nodes to dial change with the members. peer-admission.ts decides which nodes to accept.
 */
export class PeerLinks {
  readonly #options: PeerLinksOptions
  readonly #links = new Map<NodeId, PeerLink>()
  readonly #inbound = new Map<NodeId, Set<Connection>>()
  readonly #minors = new Map<NodeId, number>()
  #closed = false

  constructor(options: PeerLinksOptions) {
    this.#options = options
  }

  get states(): readonly PeerState[] {
    return [...this.#links.values()].map(({ nodeId, endpoint, connection }) => ({
      nodeId,
      address: formatEndpoint(endpoint),
      connected: connection !== undefined,
    }))
  }

  /** Dials exactly these nodes, each at any of its addresses. A node with a new address is dialled again. */
  dial(endpoints: ReadonlyMap<NodeId, readonly Endpoint[]>): void {
    if (this.#closed) return
    for (const [nodeId, link] of this.#links) {
      const wanted = endpoints.get(nodeId)
      if (wanted !== undefined && link.redirect(wanted)) continue
      link.close('the members changed')
      this.#links.delete(nodeId)
    }
    for (const [nodeId, addresses] of endpoints) {
      if (this.#links.has(nodeId) || nodeId === this.#options.replica.nodeId) continue
      this.#links.set(nodeId, this.#open(nodeId, addresses))
    }
  }

  /** Closes the connections that a removed node dialled. The response to its next hello gives the reason. */
  expel(nodeId: NodeId): void {
    for (const connection of this.#inbound.get(nodeId) ?? []) connection.close('this node was removed')
  }

  /** The address at which this peer accepted this node's hello, while it is connected. */
  endpointOf(nodeId: NodeId): Endpoint | undefined {
    const link = this.#links.get(nodeId)
    return link?.connection === undefined ? undefined : link.endpoint
  }

  /** Whether the peer has accepted this node's hello. */
  isConnected(nodeId: NodeId): boolean {
    return this.#links.get(nodeId)?.connection !== undefined
  }

  /** Members that do not answer at their addresses. Some of them may still reach this node. */
  get missed(): readonly NodeId[] {
    return [...this.#links.values()].filter(({ missedMs }) => missedMs >= MISSED_MS).map(({ nodeId }) => nodeId)
  }

  /** Why this node can't connect to a peer; undefined while it is connected, or before the first attempt has failed. */
  failureOf(nodeId: NodeId): string | undefined {
    return this.#links.get(nodeId)?.failure
  }

  /** The minor version that a node last used; undefined if it has not connected in this run. */
  minorOf(nodeId: NodeId): number | undefined {
    return nodeId === this.#options.replica.nodeId ? PROTOCOL_MINOR : this.#minors.get(nodeId)
  }

  /** @returns false when the message was not queued */
  send(message: RaftMessage): boolean {
    return this.#sendTo(message.to, message)
  }

  /** Sends this node's health to every peer that is connected in either direction. */
  broadcastHealth(facts: string): void {
    const message = { kind: 'admin', requestId: 0, method: HEALTH_METHOD, json: facts } as const
    for (const nodeId of new Set([...this.#links.keys(), ...this.#inbound.keys()])) this.#sendTo(nodeId, message)
  }

  #sendTo(nodeId: NodeId, message: Message): boolean {
    const dialled = this.#links.get(nodeId)?.connection
    if (dialled !== undefined) return dialled.send(message)
    for (const connection of this.#inbound.get(nodeId) ?? []) if (connection.send(message)) return true
    return false
  }

  /** Returns an error if another process uses the same node id at the same time, as far as this node can see. */
  conflictWith({ nodeId, storeId, run }: NodeIdentity): NodeRunsTwiceError | undefined {
    if (run === undefined) return undefined
    for (const connection of this.#openConnections(nodeId)) {
      const other = connection.remote.node
      // A different directory is a different mistake with its own error.
      if (other?.run === undefined || other.storeId !== storeId) continue
      if (other.run.incarnation !== run.incarnation) return new NodeRunsTwiceError(nodeId)
    }
    return undefined
  }

  /** Adds an accepted connection that a peer dialled. */
  accept(connection: Connection, from: NodeId): void {
    if (this.#closed) {
      connection.close('the node is stopping')
      return
    }
    const connections = this.#inbound.getOrInsertComputed(from, () => new Set()).add(connection)
    connection.onMessage = (message) => this.#receive(message, from)
    connection.onClose = () => {
      connections.delete(connection)
      if (connections.size > 0 || this.#inbound.get(from) !== connections) return
      this.#inbound.delete(from)
      // Both connections to a dead leader end, and its last message may arrive between the two events.
      if (!this.#closed && !this.isConnected(from)) this.#options.onUnreachable(from)
    }
    this.#minors.set(from, connection.remote.protocolMinor)
    // The peer is running, so this node's next attempt need not wait for the back-off.
    this.#links.get(from)?.hurry()
  }

  close(): void {
    if (this.#closed) return
    this.#closed = true
    for (const link of this.#links.values()) link.close('the node is stopping')
    for (const connections of this.#inbound.values())
      for (const connection of [...connections]) connection.close('the node is stopping')
  }

  #open(nodeId: NodeId, endpoints: readonly Endpoint[]): PeerLink {
    return new PeerLink(nodeId, endpoints, {
      ...this.#options,
      objectionTo: (node) => this.conflictWith(node),
      onUp: (connection) => {
        this.#minors.set(nodeId, connection.remote.protocolMinor)
        this.#options.onAccepted(nodeId)
      },
      onDown: (error, attempts) => this.#down(nodeId, error, attempts),
      onMessage: (message) => this.#receive(message, nodeId),
    })
  }

  #down(nodeId: NodeId, error: Error, attempts: number): void {
    if (error instanceof HandshakeRejectedError) this.#options.onRejected(nodeId, error)
    if (attempts === 0) this.#options.onUnreachable(nodeId)
  }

  #receive(message: Message, from: NodeId): void {
    if (this.#closed) return
    if (message.kind === 'admin' && message.method === HEALTH_METHOD) this.#options.onHealth(from, message.json)
    if (!isRaftMessage(message)) return
    // The core stops the process at an impossible message; a wrongly configured peer must not cause that.
    if (message.from !== from || message.to !== this.#options.replica.nodeId) return
    this.#options.onMessage(message)
  }

  *#openConnections(nodeId: NodeId): Iterable<Connection> {
    const dialled = this.#links.get(nodeId)?.connection
    if (dialled?.isOpen) yield dialled
    for (const connection of this.#inbound.get(nodeId) ?? []) if (connection.isOpen) yield connection
  }
}

const RAFT_MESSAGES: ReadonlySet<string> = new Set<RaftMessage['kind']>([
  'requestVote',
  'requestVoteResponse',
  'appendEntries',
  'appendEntriesResponse',
  'timeoutNow',
  'rest',
  'readIndex',
  'readIndexResponse',
  'installSnapshot',
  'installSnapshotResponse',
])

function isRaftMessage(message: Message): message is RaftMessage {
  return RAFT_MESSAGES.has(message.kind)
}
