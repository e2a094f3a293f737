import { type Clock, Prng, type Timer, toError } from '../../base/index.ts'
import type { Connection } from './connection.ts'
import { type DialOptions, dial } from './dial.ts'
import { ConnectionClosedError } from './errors.ts'
import type { Hello, Message } from './messages.ts'
import type { Endpoint } from './network.ts'

const BACKOFF_MS_MIN = 50
const BACKOFF_MS_MAX = 5000
/** A connection that lasted at least this long ends a series of failures. A shorter one counts as another failure. */
const STEADY_MS = 1000

export interface LinkOptions extends Omit<DialOptions, 'hello' | 'signal'> {
  /** Returns the next address to dial; called for each attempt. Default: always `host` and `port`. */
  readonly nextEndpoint?: () => Endpoint
  /** Called for each open stream, because the identity and its `durableIndex` may have changed. */
  readonly hello: () => Hello
  /**
   * The seed of the back-off's jitter. Different for each link, so that the nodes of a fleet do not reconnect at the
   * same moment.
   */
  readonly seed: number
  readonly onUp: (connection: Connection) => void
  /** Called after each lost connection (`attempts` is 0) and each failed attempt (1, 2, …). A new attempt follows. */
  readonly onDown: (error: Error, attempts: number) => void
  readonly onMessage: (message: Message) => void
}

/** Maintains one connection: dials, and reconnects with exponential back-off (50 ms to 5 s) and jitter. */
export class Link {
  readonly #options: LinkOptions
  readonly #clock: Clock
  readonly #prng: Prng
  readonly #stop = new AbortController()
  #connection: Connection | undefined
  #retry: Timer | undefined
  #failures = 0
  #upSinceMs = 0

  /** Begins to dial at once. */
  constructor(options: LinkOptions) {
    this.#options = options
    this.#clock = options.clock
    this.#prng = new Prng(options.seed)
    this.#dial()
  }

  /** @returns false when it was NOT queued: there is no connection, or its queue is full */
  send(message: Message): boolean {
    return this.#connection?.send(message) ?? false
  }

  /**
   * Dials at once instead of waiting for the back-off, because the caller knows that the other side is available again.
   */
  hurry(): void {
    if (this.#retry === undefined) return
    this.#clock.cancel(this.#retry)
    this.#dial()
  }

  /** Ends the connection and never dials again. No callback is called afterwards. */
  close(reason = 'the link was closed'): void {
    if (this.#stop.signal.aborted) return
    this.#stop.abort(new ConnectionClosedError(reason))
    if (this.#retry !== undefined) this.#clock.cancel(this.#retry)
    this.#retry = undefined
    this.#connection?.close(reason)
    this.#connection = undefined
  }

  #dial(): void {
    this.#retry = undefined
    dial({ ...this.#options, ...this.#options.nextEndpoint?.(), signal: this.#stop.signal }).then(
      (connection) => this.#up(connection),
      (error: unknown) => this.#failed(toError(error)),
    )
  }

  #up(connection: Connection): void {
    if (this.#stop.signal.aborted) {
      connection.close('the link was closed')
      return
    }
    this.#connection = connection
    this.#upSinceMs = this.#clock.monotonicMs()
    connection.onClose = (reason) => this.#down(reason)
    this.#options.onUp(connection)
    connection.onMessage = this.#options.onMessage
  }

  #down(reason: Error): void {
    this.#connection = undefined
    if (this.#stop.signal.aborted) return
    const steady = this.#clock.monotonicMs() - this.#upSinceMs >= STEADY_MS
    this.#failures = steady ? 0 : this.#failures + 1
    this.#retryLater()
    this.#options.onDown(reason, 0)
  }

  #failed(error: Error): void {
    if (this.#stop.signal.aborted) return
    this.#failures += 1
    this.#retryLater()
    this.#options.onDown(error, this.#failures)
  }

  /** Doubles from 50 ms to 5 s; half of it is jitter. */
  #retryLater(): void {
    const ceilingMs = Math.min(BACKOFF_MS_MIN * 2 ** Math.min(this.#failures, 10), BACKOFF_MS_MAX)
    const delayMs = ceilingMs / 2 + this.#prng.below(ceilingMs / 2)
    this.#retry = this.#clock.after(delayMs, () => this.#dial())
  }
}
