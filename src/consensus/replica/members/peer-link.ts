import { assert, type NodeId } from '../../../base/index.ts'
import {
  type Connection,
  type Endpoint,
  HandshakeRejectedError,
  type Hello,
  helloOf,
  Link,
  type Message,
  type NodeIdentity,
  type Welcome,
} from '../../../protocol/wire/index.ts'
import { formatEndpoint, isSameEndpoint, NodeNotMemberError } from '../../decision-log/index.ts'
import type { ReplicaOptions } from '../options.ts'
import type { PeerIdentities } from './peer-identities.ts'

export interface PeerLinkOptions {
  readonly replica: ReplicaOptions
  readonly identities: PeerIdentities
  /** This node's current identity. */
  readonly identity: () => NodeIdentity
  /** An error if this identity cannot be that of the dialled node, apart from the check of its directory. */
  readonly objectionTo: (node: NodeIdentity) => Error | undefined
  readonly onUp: (connection: Connection) => void
  readonly onDown: (error: Error, attempts: number) => void
  readonly onMessage: (message: Message) => void
}

/**
 * The connection that this node dials to one peer, with retries. The peer may have several addresses, and an old one
 * may lead to nothing or to another node. After each attempt that does not reach the peer, the next address is tried.
 */
export class PeerLink {
  readonly nodeId: NodeId
  #endpoints: readonly Endpoint[]
  #at = 0
  readonly #options: PeerLinkOptions
  readonly #link: Link
  /**
   * The lowest index that the peer's log must have. Read before the hello is sent, because acknowledgements may
   * overtake the answer.
   */
  #floor = 0
  #connection: Connection | undefined
  /** Since when this node has failed to connect, and why; undefined while it is connected. */
  #missed: { readonly sinceMs: number; readonly reason: string | undefined } | undefined
  /**
   * True while a connection is being closed because it leads to another node, or to another directory than the peer's.
   */
  #isWrongPeer = false
  /** The last reason logged for each address, so that the same failure is not logged every second. */
  readonly #loggedReasons = new Map<string, string>()

  /**
   * Begins to dial.
   *
   * @param endpoints the possible addresses of the peer, the most likely first; at least one
   */
  constructor(nodeId: NodeId, endpoints: readonly Endpoint[], options: PeerLinkOptions) {
    const { replica } = options
    assert(replica.network !== undefined, 'a group of several needs a network')
    this.nodeId = nodeId
    this.#endpoints = endpoints
    this.#options = options
    this.#missed = { sinceMs: replica.clock.monotonicMs(), reason: undefined }
    this.#link = new Link({
      network: replica.network,
      ...this.endpoint,
      nextEndpoint: () => this.endpoint,
      tls: replica.tls,
      clock: replica.clock,
      seed: replica.seed + replica.nodeId * 65_536 + nodeId,
      hello: () => this.#hello(),
      onUp: (connection) => this.#up(connection),
      onDown: (error, attempts) => this.#down(error, attempts),
      onMessage: options.onMessage,
    })
  }

  /** The address at which the peer was reached, or is being dialled. */
  get endpoint(): Endpoint {
    return this.#endpoints[this.#at]!
  }

  /** Changes the addresses. @returns false when a new link must be made instead */
  redirect(endpoints: readonly Endpoint[]): boolean {
    const at = endpoints.findIndex((each) => isSameEndpoint(each, this.endpoint))
    const [wanted] = endpoints
    const isNewlyWanted = !this.#endpoints.some((each) => isSameEndpoint(each, wanted!))
    if (at < 0 || (at > 0 && isNewlyWanted)) return false
    this.#endpoints = endpoints
    this.#at = at
    return true
  }

  /** The connection, while it is open and leads to the right peer. */
  get connection(): Connection | undefined {
    return this.#connection
  }

  /** How long this node has failed to connect, in ms; 0 while it is connected. */
  get missedMs(): number {
    return this.#missed === undefined ? 0 : this.#options.replica.clock.monotonicMs() - this.#missed.sinceMs
  }

  /** Why the last attempt failed. */
  get failure(): string | undefined {
    return this.#missed?.reason
  }

  /** The peer is running again, so the next attempt need not wait for the back-off. */
  hurry(): void {
    if (this.#connection !== undefined) return
    // The time during which the peer was down does not count as missed.
    this.#missed = { sinceMs: this.#options.replica.clock.monotonicMs(), reason: this.#missed?.reason }
    this.#link.hurry()
  }

  close(reason: string): void {
    this.#connection = undefined
    this.#link.close(reason)
  }

  #hello(): Hello {
    const { replica, identities, identity } = this.#options
    this.#floor = identities.floorOf(this.nodeId)
    const { clusterId, nodeId } = replica
    return helloOf({ role: 'peer', name: `node-${nodeId}`, clusterId, node: identity() })
  }

  #up(connection: Connection): void {
    const objection = this.#objectionTo((connection.remote as Welcome).node)
    if (objection !== undefined) {
      this.#log('error', objection)
      this.#isWrongPeer = true
      // Nothing is sent without a connection. If the other node dials this one, its own hello is refused.
      connection.close(objection.message)
      return
    }
    this.#connection = connection
    this.#missed = undefined
    this.#loggedReasons.clear()
    this.#options.replica.logger.info(this.#details(), `connected to node ${this.nodeId}`)
    this.#options.onUp(connection)
  }

  #objectionTo(node: NodeIdentity): Error | undefined {
    if (node.nodeId === this.nodeId)
      return this.#options.objectionTo(node) ?? this.#options.identities.check(node, this.#floor)
    return new NodeNotMemberError(
      `${formatEndpoint(this.endpoint)} should be the address of node ${this.nodeId}, but node ${node.nodeId} answers there: correct the members' addresses`,
    )
  }

  #down(error: Error, attempts: number): void {
    this.#connection = undefined
    this.#missed = {
      sinceMs: this.#missed?.sinceMs ?? this.#options.replica.clock.monotonicMs(),
      reason: error.message,
    }
    // A refusal needs an operator; an unavailable peer comes back by itself.
    if (!this.#isWrongPeer) this.#log(error instanceof HandshakeRejectedError ? 'error' : 'warn', error)
    // After a lost connection to the right peer, the peer is most likely back soon at the same address.
    if (attempts > 0 || this.#isWrongPeer) this.#at = (this.#at + 1) % this.#endpoints.length
    this.#isWrongPeer = false
    this.#options.onDown(error, attempts)
  }

  #log(level: 'warn' | 'error', error: Error): void {
    const reason = (error as { readonly code?: string }).code ?? error.message
    const address = formatEndpoint(this.endpoint)
    if (this.#loggedReasons.get(address) === reason) return
    this.#loggedReasons.set(address, reason)
    const details = { ...this.#details(), code: reason }
    this.#options.replica.logger[level](details, `no connection to node ${this.nodeId}: ${error.message}`)
  }

  #details(): object {
    return { peer: this.nodeId, address: formatEndpoint(this.endpoint) }
  }
}
