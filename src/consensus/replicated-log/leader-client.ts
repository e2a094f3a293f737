import { type Clock, type ClusterId, ConcordatError, type NodeId, parseAddress, type Timer } from '../../base/index.ts'
import {
  type Connection,
  ConnectionClosedError,
  type Endpoint,
  helloOf,
  Link,
  type Message,
  type Network,
  type TlsOptions,
} from '../../protocol/wire/index.ts'
import { LOG_NODE_PREFIX } from './log-listener.ts'
import type { LeaderRoute } from './proposer.ts'

/** The polling interval while the leader's address is unknown. */
const ADDRESS_POLL_MS = 100

export interface LeaderClientOptions {
  readonly nodeId: NodeId
  readonly clusterId: ClusterId
  readonly network: Network
  readonly tls: TlsOptions | undefined
  readonly clock: Clock
  readonly seed: number
  /** `host:port`. */
  readonly addressOf: (node: NodeId) => string | undefined
  readonly onUp: (route: LeaderRoute) => void
  readonly onDown: () => void
  /** The leader refused this entry. */
  readonly onRefused: (number: number, reason: string) => void
}

interface Request {
  readonly resolve: (json: string) => void
  readonly reject: (error: Error) => void
}

/** The leader refused a request. @internal */
export class LeaderRefusal extends ConcordatError {
  readonly code: string
  override readonly retryable: boolean

  constructor({ code, message, retryable }: Extract<Message, { kind: 'refused' }>) {
    super(message)
    this.code = code
    this.retryable = retryable
  }
}

/** A follower's connection to the leader, for commands and requests. Reconnects when the leader changes. */
export class LeaderClient {
  readonly #options: LeaderClientOptions
  readonly #requests = new Map<number, Request>()
  #lastRequest = 0
  #link: Link | undefined
  #addressPoll: Timer | undefined

  constructor(options: LeaderClientOptions) {
    this.#options = options
  }

  /** @param leader undefined: none is known, or it is this node */
  follow(leader: NodeId | undefined): void {
    const { nodeId, clusterId, clock, network, tls, seed, addressOf } = this.#options
    this.close()
    if (leader === undefined) return
    const endpoint = endpointOf(addressOf(leader))
    if (endpoint === undefined) {
      this.#addressPoll = clock.after(ADDRESS_POLL_MS, () => this.follow(leader))
      return
    }
    this.#link = new Link({
      network,
      ...endpoint,
      nextEndpoint: () => endpointOf(addressOf(leader)) ?? endpoint,
      tls,
      clock,
      seed,
      hello: () => helloOf({ role: 'client', name: `${LOG_NODE_PREFIX}${nodeId}`, clusterId }),
      onUp: (connection) => this.#options.onUp(routeOver(connection)),
      onDown: () => this.#down(),
      onMessage: (message) => this.#receive(message),
    })
  }

  /**
   * Sends a request to the leader.
   *
   * @throws LeaderRefusal, ConnectionClosedError when the outcome is unknown
   */
  ask(method: string, json: string): Promise<string> {
    const requestId = ++this.#lastRequest
    const isSent = this.#link?.send({ kind: 'admin', requestId, method, json }) ?? false
    if (!isSent) return Promise.reject(new ConnectionClosedError('there is no connection to the leader'))
    return new Promise((resolve, reject) => this.#requests.set(requestId, { resolve, reject }))
  }

  close(): void {
    if (this.#addressPoll !== undefined) this.#options.clock.cancel(this.#addressPoll)
    this.#addressPoll = undefined
    this.#link?.close()
    this.#link = undefined
    this.#rejectAll()
  }

  #down(): void {
    this.#options.onDown()
    this.#rejectAll()
  }

  #receive(message: Message): void {
    if (message.kind === 'kvAnswer') this.#options.onRefused(message.requestId, Buffer.from(message.payload).toString())
    if (message.kind !== 'adminResult' && message.kind !== 'refused') return
    const request = this.#requests.get(message.requestId)
    this.#requests.delete(message.requestId)
    if (message.kind === 'adminResult') request?.resolve(message.json)
    else request?.reject(new LeaderRefusal(message))
  }

  #rejectAll(): void {
    const requests = [...this.#requests.values()]
    this.#requests.clear()
    for (const { reject } of requests) reject(new ConnectionClosedError('the connection to the leader ended'))
  }
}

function routeOver(connection: Connection): LeaderRoute {
  return { send: (requestId, payload) => connection.send({ kind: 'kvCall', requestId, payload }) }
}

function endpointOf(address: string | undefined): Endpoint | undefined {
  return address === undefined ? undefined : parseAddress(address)
}
