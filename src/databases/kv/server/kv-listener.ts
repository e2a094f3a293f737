import { type Clock, CodecError, parseNodeId } from '../../../base/index.ts'
import {
  type Connection,
  type ConnectionLimits,
  FrameTooLargeError,
  type Hello,
  type Listener,
  type ListenerOptions,
  listen,
  type Message,
  type Rejected,
  RejectionCode,
  welcomeOf,
} from '../../../protocol/wire/index.ts'
import { decodeRequest, encodeAnswer, type KvAnswer } from '../wire/index.ts'
import type { KvBranchRegistry } from './kv-branch-registry.ts'
import { KvSession } from './kv-session.ts'
import { ReadThrottle } from './read-throttle.ts'
import { refusalOfError } from './refusals.ts'

/** After three missed heartbeats, the connection ends and its branches are rolled back. */
export const KV_CONNECTION_LIMITS: Partial<ConnectionLimits> = { heartbeatMs: 2_000 }

/** The welcome message needs a node id, which has no meaning here. */
const NODE_ID = parseNodeId(1)

export interface KvListenerParts extends Pick<ListenerOptions, 'network' | 'host' | 'port' | 'tls' | 'logger'> {
  readonly branches: KvBranchRegistry
  /** A random number for this run of the process. */
  readonly incarnation: number
}

/**
 * Accepts connections of applications to a key-value store. @throws ConnectFailedError if the port is not available,
 * TlsFailedError
 */
export function listenForKv({ branches, incarnation, ...port }: KvListenerParts): Promise<Listener> {
  const { name, clusterId, clock } = branches.parts
  const node = { nodeId: NODE_ID, storeId: name, durableIndex: 0, run: { incarnation, doubtful: false } }
  return listen({
    ...port,
    clusterId,
    clock,
    limits: KV_CONNECTION_LIMITS,
    accept: (hello) => rejectionFor(hello, name) ?? welcomeOf({ clusterId, node }),
    onConnection: (connection) => new AcceptedConnection(connection, new KvSession(branches), clock),
  })
}

function rejectionFor({ role, name }: Hello, ours: string): Rejected | undefined {
  if (role !== 'kv') {
    const message = `this is the key-value store ${ours}, not a coordinator; use the coordinators' addresses for a ${role}`
    return { kind: 'rejected', code: RejectionCode.wrongService, message }
  }
  // `concordat participant status` sends no name.
  if (name === '' || name === ours) return undefined
  const message = `this is the key-value store ${ours}, not ${name.slice(0, 80)}; correct the name or address`
  return { kind: 'rejected', code: RejectionCode.wrongParticipant, message }
}

/** One connection of an application. */
class AcceptedConnection {
  readonly #connection: Connection
  readonly #session: KvSession
  readonly #throttle: ReadThrottle

  constructor(connection: Connection, session: KvSession, clock: Clock) {
    this.#connection = connection
    this.#session = session
    this.#throttle = new ReadThrottle(clock, () => connection.bytesQueued)
    connection.onMessage = (message) => this.#receive(message)
    connection.onDrain = () => this.#throttle.admitWaiting()
    connection.onClose = () => {
      session.end()
      this.#throttle.close()
    }
  }

  #receive(message: Message): void {
    if (message.kind !== 'kvCall')
      return this.#connection.close(`a key-value store does not accept ${message.kind} messages`)
    const { requestId, payload } = message
    try {
      const request = decodeRequest(payload)
      const { enter, leave } = this.#throttle.slot()
      this.#session.call(request, payload.length, enter).then(
        (answer) => {
          this.#answer(requestId, answer)
          leave()
        },
        // The outcome is unknown, so close the connection instead of giving an answer.
        () => this.#connection.close('the outcome of a request is unknown; ask again on a new connection'),
      )
    } catch (error) {
      if (!(error instanceof CodecError)) throw error
      // Close the connection, which rolls back its branches: a statement must not be skipped.
      this.#connection.close(`a request can't be read: ${error.message}`)
    }
  }

  #answer(requestId: number, answer: KvAnswer): void {
    if (!this.#connection.isOpen) return
    try {
      this.#send(requestId, answer)
    } catch (error) {
      if (!(error instanceof FrameTooLargeError)) throw error
      this.#send(requestId, refusalOfError(error))
    }
  }

  #send(requestId: number, answer: KvAnswer): void {
    const isQueued = this.#connection.send({ kind: 'kvAnswer', requestId, payload: encodeAnswer(answer) })
    if (!isQueued) this.#connection.close('the other side does not read its answers')
  }
}
