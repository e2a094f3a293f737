import { type Clock, type ClusterId, CodecError, type Logger, toError } from '../../base/index.ts'
import {
  type Connection,
  type Endpoint,
  type Hello,
  type Listener,
  listen,
  type Message,
  type Network,
  type Rejected,
  RejectionCode,
  type TlsOptions,
  type Welcome,
  welcomeOf,
} from '../../protocol/wire/index.ts'
import { ProposalTooLargeError } from '../decision-log/index.ts'
import type { Replica } from '../replica/index.ts'
import type { CodedError } from './log-members.ts'
import { decodeEntry } from './proposals/index.ts'

/** The prefix of the name in the hello of a node that forwards commands. */
export const LOG_NODE_PREFIX = 'log-node-'

/**
 * The name in the hello of a leader that checks a member's new address (consensus/replica/members/moved-members.ts).
 */
const ADDRESS_CHECK = /^node-\d+$/

export interface LogListenerOptions {
  readonly replica: Replica
  readonly clusterId: ClusterId
  readonly network: Network
  readonly endpoint: Endpoint
  readonly tls: TlsOptions | undefined
  readonly clock: Clock
  readonly logger: Logger
  /** The term that this node leads, once it may decide. */
  readonly leadingTerm: () => number | undefined
  /**
   * Executes a request from another node, for example a change of the members.
   *
   * @returns JSON
   */
  readonly answer: (method: string, json: string) => Promise<string>
}

/** Accepts a node's inbound connections: those of Raft peers, and those over which followers forward commands. */
export class LogListener {
  readonly #options: LogListenerOptions
  /** The newest forwarding connection of each node. */
  readonly #connections = new Map<string, Connection>()
  #listener: Listener | undefined

  private constructor(options: LogListenerOptions) {
    this.#options = options
  }

  /** @throws ConnectFailedError when the port is taken, TlsFailedError */
  static async open(options: LogListenerOptions): Promise<LogListener> {
    const port = new LogListener(options)
    const { network, endpoint, tls, clusterId, clock, logger } = options
    port.#listener = await listen({
      network,
      ...endpoint,
      tls,
      clusterId,
      accept: (hello, remote) => port.#greet(hello, remote.address),
      onConnection: (connection) => port.#attach(connection),
      clock,
      logger,
    })
    return port
  }

  async close(): Promise<void> {
    await this.#listener?.close()
  }

  #greet(hello: Hello, from: string): Welcome | Rejected {
    const { replica, clusterId } = this.#options
    const isNode = hello.role === 'client' && (hello.name.startsWith(LOG_NODE_PREFIX) || ADDRESS_CHECK.test(hello.name))
    if (hello.role !== 'peer' && !isNode) {
      const message = `this is a node of the replicated log ${clusterId}, not a coordinator or a store; correct the address`
      return { kind: 'rejected', code: RejectionCode.wrongService, message }
    }
    const objection = hello.role === 'peer' ? replica.acceptPeer(hello, from) : undefined
    if (objection !== undefined) return objection
    return welcomeOf({ clusterId, node: replica.identity() })
  }

  #attach(connection: Connection): void {
    const { role, name } = connection.remote as Hello
    if (role === 'peer') return this.#options.replica.addPeerConnection(connection)
    // A node resends its entries over a new connection, and relies on none arriving over the old one afterwards
    // (proposals/proposals.ts).
    this.#connections.get(name)?.close('this node has connected again')
    this.#connections.set(name, connection)
    connection.onMessage = (message) => this.#receive(connection, message)
    connection.onClose = () => {
      if (this.#connections.get(name) === connection) this.#connections.delete(name)
    }
  }

  #receive(connection: Connection, message: Message): void {
    if (message.kind === 'kvCall') this.#append(connection, message.requestId, message.payload)
    else if (message.kind === 'admin') void this.#answer(connection, message)
    else connection.close(`a replicated log does not accept ${message.kind} messages`)
  }

  /** Appends a forwarded entry. Only a refusal needs a response: the sender learns of success by applying the entry. */
  #append(connection: Connection, requestId: number, payload: Uint8Array): void {
    const { replica, leadingTerm } = this.#options
    try {
      const isInTerm = decodeEntry(payload).term === leadingTerm()
      const result = isInTerm ? replica.propose(payload) : NOT_LEADER
      if (result.kind === 'accepted') return
      const answer = { kind: 'kvAnswer', requestId, payload: Buffer.from(result.reason) } as const
      if (!connection.send(answer)) connection.close('the other side does not read its answers')
    } catch (error) {
      if (!(error instanceof CodecError || error instanceof ProposalTooLargeError)) throw error
      connection.close(`an entry can't be appended: ${error.message}`)
    }
  }

  async #answer(connection: Connection, request: Extract<Message, { kind: 'admin' }>): Promise<void> {
    const { requestId, method, json } = request
    try {
      connection.send({ kind: 'adminResult', requestId, json: await this.#options.answer(method, json) })
    } catch (thrown) {
      const { message, code = 'INTERNAL', retryable = false } = toError(thrown) as CodedError
      connection.send({ kind: 'refused', requestId, code, message, retryable, leader: undefined })
    }
  }
}

const NOT_LEADER = { kind: 'refused', reason: 'notLeader' } as const
