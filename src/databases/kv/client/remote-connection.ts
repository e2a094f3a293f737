import type { ClusterId } from '../../../base/index.ts'
import { type Connection, FrameTooLargeError, type Message, type Welcome } from '../../../protocol/wire/index.ts'
import { decodeAnswer, encodeRequest, isWork, type KvAnswer, type KvRequest } from '../wire/index.ts'
import { type KvConnection, KvConnectionLostError } from './channel.ts'
import { KvError } from './errors.ts'

/** Limit of unanswered work, the same as the participant's. */
const CALLS_MAX = 1_000
/** With more queued bytes, new work is refused; the rest of the connection's queue is for commits and aborts. */
const WORK_BYTES_MAX = 8 * 1024 * 1024

interface Pending {
  readonly isWork: boolean
  readonly resolve: (answer: KvAnswer) => void
  readonly reject: (error: Error) => void
}

/** Matches answers to requests on one network connection. */
export class RemoteConnection implements KvConnection {
  readonly #name: string
  readonly #connection: Connection
  readonly #pending = new Map<number, Pending>()
  #requests = 0
  #work = 0

  constructor(name: string, connection: Connection) {
    this.#name = name
    this.#connection = connection
  }

  get isOpen(): boolean {
    return this.#connection.isOpen
  }

  get clusterId(): ClusterId {
    return (this.#connection.remote as Welcome).clusterId
  }

  async call(request: KvRequest): Promise<KvAnswer> {
    const payload = encodeRequest(request)
    if (!this.isOpen) throw new KvConnectionLostError('the connection has ended')
    const work = isWork(request)
    if (work && this.#work >= CALLS_MAX) throw this.#busy(`${CALLS_MAX} requests have no answer yet`)
    const requestId = ++this.#requests
    const isSent = !(work && this.#connection.bytesQueued >= WORK_BYTES_MAX) && this.#send(requestId, payload)
    if (!isSent) throw this.#busy('the send queue is full')
    if (work) this.#work += 1
    return new Promise((resolve, reject) => this.#pending.set(requestId, { isWork: work, resolve, reject }))
  }

  receive(message: Message): void {
    if (message.kind !== 'kvAnswer') return
    const pending = this.#pending.get(message.requestId)
    if (pending === undefined) return
    this.#pending.delete(message.requestId)
    if (pending.isWork) this.#work -= 1
    try {
      pending.resolve(decodeAnswer(message.payload))
    } catch (error) {
      pending.reject(new KvConnectionLostError('its answer is malformed', { cause: error }))
      this.#connection.close('an answer is malformed')
    }
  }

  lost(cause: Error): void {
    for (const { reject } of this.#pending.values()) reject(new KvConnectionLostError(cause.message, { cause }))
    this.#pending.clear()
  }

  #send(requestId: number, payload: Buffer): boolean {
    try {
      return this.#connection.send({ kind: 'kvCall', requestId, payload })
    } catch (error) {
      if (!(error instanceof FrameTooLargeError)) throw error
      const { code, message } = error
      throw new KvError(this.#name, { code, message, retryable: false }, { cause: error })
    }
  }

  #busy(what: string): KvError {
    const message = `${what} at the key-value store ${this.#name}, so nothing was changed. Try again later, with fewer concurrent calls`
    return new KvError(this.#name, { code: 'KV_BUSY', message, retryable: true })
  }
}
