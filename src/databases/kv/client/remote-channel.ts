import { type Clock, type ClusterId, systemClock, toError } from '../../../base/index.ts'
import {
  type Connection,
  helloOf,
  Link,
  type Network,
  type TlsOptions,
  tcpNetwork,
} from '../../../protocol/wire/index.ts'
import type { KvChannel, KvConnection } from './channel.ts'
import { closed, type KvError, unavailable } from './errors.ts'
import { RemoteConnection } from './remote-connection.ts'

/** Reconnect interval while a caller waits. */
const RECONNECT_MS = 200

export interface RemoteChannelParts {
  readonly name: string
  readonly host: string
  readonly port: number
  readonly tls: TlsOptions | undefined
  readonly clusterId: ClusterId | undefined
  readonly clock?: Clock
  readonly network?: Network
  /** From 0 to below 1: jitter only. */
  readonly random?: () => number
}

interface Waiter {
  readonly resolve: (connection: KvConnection) => void
  readonly reject: (error: Error) => void
}

/** Keeps one connection to a participant, from the first use on, and reconnects when it is lost. */
export class RemoteChannel implements KvChannel {
  readonly #parts: RemoteChannelParts
  readonly #clock: Clock
  readonly #waiters = new Set<Waiter>()
  #link: Link | undefined
  #connection: RemoteConnection | undefined
  #lastError: Error | undefined
  #isClosed = false

  constructor(parts: RemoteChannelParts) {
    this.#parts = parts
    this.#clock = parts.clock ?? systemClock
  }

  connection(timeoutMs: number, signal?: AbortSignal): Promise<KvConnection> {
    if (this.#isClosed) return Promise.reject(closed(this.#parts.name))
    if (signal?.aborted === true) return Promise.reject(toError(signal.reason))
    if (this.#connection?.isOpen === true) return Promise.resolve(this.#connection)
    this.#link ??= this.#dial()
    this.#link.hurry()
    return this.#awaitConnection(timeoutMs, signal)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#link?.close('the application closed it')
    this.#connection?.lost(closed(this.#parts.name))
    this.#connection = undefined
    for (const waiter of [...this.#waiters]) waiter.reject(closed(this.#parts.name))
  }

  #awaitConnection(timeoutMs: number, signal: AbortSignal | undefined): Promise<KvConnection> {
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        this.#waiters.delete(waiter)
        this.#clock.cancel(timer)
        signal?.removeEventListener('abort', cancel)
      }
      const fail = (error: Error): void => {
        leave()
        reject(error)
      }
      const cancel = (): void => fail(toError(signal?.reason))
      const timer = this.#clock.after(Math.max(1, timeoutMs), () => fail(this.#unavailable()))
      const waiter: Waiter = {
        resolve: (connection) => {
          leave()
          resolve(connection)
        },
        reject: fail,
      }
      signal?.addEventListener('abort', cancel, { once: true })
      this.#waiters.add(waiter)
    })
  }

  #dial(): Link {
    const { name, host, port, tls, clusterId, network = tcpNetwork(), random = Math.random } = this.#parts
    return new Link({
      network,
      host,
      port,
      tls,
      clock: this.#clock,
      seed: Math.floor(random() * 2 ** 32),
      hello: () => helloOf({ role: 'kv', name, clusterId }),
      onUp: (connection) => this.#up(connection),
      onDown: (error) => this.#down(error),
      onMessage: (message) => this.#connection?.receive(message),
    })
  }

  #up(wire: Connection): void {
    const connection = new RemoteConnection(this.#parts.name, wire)
    this.#connection = connection
    this.#lastError = undefined
    for (const waiter of [...this.#waiters]) waiter.resolve(connection)
  }

  #down(error: Error): void {
    this.#lastError = error
    this.#connection?.lost(error)
    this.#connection = undefined
    if (this.#waiters.size === 0) return
    // Retry, because the participant may be restarting. A wrong name, address or certificate needs no retry.
    if ((error as { retryable?: boolean }).retryable === true)
      this.#clock.after(RECONNECT_MS, () => this.#link?.hurry())
    else for (const waiter of [...this.#waiters]) waiter.reject(this.#unavailable())
  }

  #unavailable(): KvError {
    const { name, host, port } = this.#parts
    const why = this.#lastError?.message ?? 'no connection in time'
    return unavailable(name, `${host}:${port}`, why, this.#lastError)
  }
}
