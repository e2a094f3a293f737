import type { Clock, Timer } from '../../../src/base/index.ts'
import type { Channel } from '../kernel/types.ts'
import type { HostProcess } from './host.ts'
import { ConnectionLostError, DatabaseRefusedError, type Reason } from './refusal.ts'
import type { DatabaseRequest, RequestResults } from './requests.ts'

/** How often a server checks that its client still answers, like TCP keepalive. */
export const KEEPALIVE_MS = 4_000
/** Each side drops the connection after this time without a message. */
export const SILENCE_MAX_MS = 3 * KEEPALIVE_MS

/** Keepalive: the server sends a ping, the client answers. */
export const PING = { kind: 'ping' } as const
export const PONG = { kind: 'pong' } as const

/** A message from the server to the client. */
export type DatabaseAnswer =
  | { readonly kind: 'ready'; readonly id: number }
  | { readonly kind: 'done'; readonly value: RequestResults[keyof RequestResults] }
  | { readonly kind: 'refused'; readonly reason: Reason }
  /** The connection closes after this message. */
  | { readonly kind: 'fatal'; readonly reason: Reason }

interface Pending {
  readonly request: DatabaseRequest
  readonly resolve: (value: unknown) => void
  readonly reject: (error: Error) => void
}

/**
 * The client's side of a connection. It sends one request at a time and queues the rest.
 *
 * Every request ends once: with the server's answer, or with the loss of the connection.
 */
export class DatabaseChannel {
  /** The server's number for this session. */
  id = 0
  /** The server has ended the session instead of carrying out the request in progress. */
  wasTerminated = false
  readonly #channel: Channel
  readonly #clock: Clock
  readonly #patience: Timer
  readonly #queue: Pending[] = []
  #onReady: { resolve(): void; reject(error: Error): void } | undefined
  #onLost: (() => void) | undefined
  #active: Pending | undefined
  #lost: Error | undefined
  #heardMs: number

  private constructor(channel: Channel, clock: Clock) {
    this.#channel = channel
    this.#clock = clock
    this.#heardMs = clock.monotonicMs()
    this.#patience = clock.every(KEEPALIVE_MS, () => this.#checkSilence())
    channel.onMessage = (answer) => this.#receive(answer as DatabaseAnswer | typeof PING)
    channel.onClose = (error) => this.#lose(error?.message ?? 'the server closed it')
  }

  /**
   * @param onLost called once, after all waiting callers were rejected; not called after `close`
   * @throws Error when there is no server, or it accepts no more connections
   */
  static async open({ channels, clock }: HostProcess, database: string, onLost: () => void): Promise<DatabaseChannel> {
    const wire = new DatabaseChannel(await channels.connect(database), clock)
    await new Promise<void>((resolve, reject) => {
      wire.#onReady = { resolve, reject }
    })
    wire.#onLost = onLost
    return wire
  }

  get lost(): Error | undefined {
    return this.#lost
  }

  /** @throws DatabaseRefusedError, ConnectionLostError */
  send<R extends DatabaseRequest>(request: R): Promise<RequestResults[R['kind']]> {
    if (this.#lost !== undefined) return Promise.reject(this.#lost)
    return new Promise((resolve, reject) => {
      this.#queue.push({ request, resolve: resolve as (value: unknown) => void, reject })
      if (this.#active === undefined) this.#sendNext()
    })
  }

  /** Closes the connection, and rejects the waiting callers. */
  close(): void {
    if (this.#lost !== undefined) return
    this.#channel.close()
    this.#endAll(new ConnectionLostError('it was closed'))
  }

  #sendNext(): void {
    this.#active = this.#queue.shift()
    if (this.#active !== undefined) this.#channel.send(this.#active.request)
  }

  #receive(answer: DatabaseAnswer | typeof PING): void {
    if (this.#lost !== undefined) return
    this.#heardMs = this.#clock.monotonicMs()
    const active = this.#active
    switch (answer.kind) {
      case 'ping':
        return this.#channel.send(PONG)
      case 'ready':
        this.id = answer.id
        return this.#onReady?.resolve()
      case 'fatal':
        // The server's last message answers the request in progress. Then it closes the connection.
        this.wasTerminated = answer.reason === 'killed'
        this.#lose(answer.reason)
        return this.#channel.close()
      case 'done':
        active?.resolve(answer.value)
        return this.#sendNext()
      case 'refused':
        active?.reject(new DatabaseRefusedError(answer.reason))
        return this.#sendNext()
    }
  }

  #checkSilence(): void {
    if (this.#clock.monotonicMs() - this.#heardMs < SILENCE_MAX_MS) return
    this.#channel.close()
    this.#lose('the server has fallen silent')
  }

  #lose(why: string): void {
    if (this.#lost !== undefined) return
    this.#endAll(new ConnectionLostError(why))
    this.#onLost?.()
  }

  #endAll(error: Error): void {
    this.#lost = error
    this.#clock.cancel(this.#patience)
    this.#onReady?.reject(error)
    const waiting = this.#active === undefined ? this.#queue.splice(0) : [this.#active, ...this.#queue.splice(0)]
    this.#active = undefined
    for (const { reject } of waiting) reject(error)
  }
}
