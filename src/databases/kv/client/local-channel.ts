import type { ClusterId } from '../../../base/index.ts'
import type { KvSession } from '../server/index.ts'
import type { KvAnswer, KvRequest } from '../wire/index.ts'
import { type KvChannel, type KvConnection, KvConnectionLostError } from './channel.ts'
import { closed } from './errors.ts'

/** A channel to a participant in the same process, without encoding. */
export class LocalChannel implements KvChannel {
  readonly #participant: string
  readonly #connection: LocalConnection

  constructor(participant: string, session: KvSession) {
    this.#participant = participant
    this.#connection = new LocalConnection(session)
  }

  async connection(_timeoutMs: number, signal?: AbortSignal): Promise<KvConnection> {
    if (!this.#connection.isOpen) throw closed(this.#participant)
    signal?.throwIfAborted()
    return this.#connection
  }

  async close(): Promise<void> {
    this.#connection.end()
  }
}

class LocalConnection implements KvConnection {
  readonly #session: KvSession
  /**
   * Reads outside of transactions. The end of the session does not end them, so their callers must be rejected here.
   */
  readonly #reads = new Set<(error: Error) => void>()
  isOpen = true

  constructor(session: KvSession) {
    this.#session = session
  }

  get clusterId(): ClusterId {
    return this.#session.clusterId
  }

  async call(request: KvRequest): Promise<KvAnswer> {
    if (!this.isOpen) throw new KvConnectionLostError('it was closed')
    const answer = this.#session.call(request, bytesOf(request)).catch((cause: unknown) => {
      throw new KvConnectionLostError('the participant failed', { cause })
    })
    return isRead(request) ? this.#rejectOnClose(answer) : answer
  }

  end(): void {
    this.isOpen = false
    this.#session.end()
    for (const reject of this.#reads) reject(new KvConnectionLostError('it was closed'))
  }

  #rejectOnClose(answer: Promise<KvAnswer>): Promise<KvAnswer> {
    return new Promise((resolve, reject) => {
      this.#reads.add(reject)
      answer.then(resolve, reject).finally(() => this.#reads.delete(reject))
    })
  }
}

function isRead(request: KvRequest): boolean {
  return request.kind === 'alone' && (request.statement.kind === 'get' || request.statement.kind === 'scan')
}

/** A request's approximate size in memory. */
function bytesOf(request: KvRequest): number {
  if (request.kind !== 'work' && request.kind !== 'alone') return 64
  const { statement } = request
  const value = statement.kind === 'put' || statement.kind === 'compareAndSet' ? statement.value : undefined
  return 128 + (typeof value === 'object' || typeof value === 'string' ? value.length : 0)
}
