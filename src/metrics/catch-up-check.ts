import type { Clock, Timer } from '../base/index.ts'

const PERIOD_MS = 1_000
const RETRY_MS = 100
/** How long a successful read counts. Long enough for two reads from a slow etcd. */
const VALID_MS = 10_000

/**
 * Finds out whether this coordinator has caught up, with one linearizable read per second. Such a read succeeds only if a
 * majority (of the coordinators, or of etcd) answers, and only after this coordinator has applied everything that was
 * decided before it. A follower's own commit index proves neither: it covers only the entries that have arrived.
 */
export class CatchUpCheck {
  readonly #readBarrier: () => Promise<void>
  readonly #clock: Clock
  /** When the last completed read began; undefined if it failed. */
  #currentAtMs: number | undefined
  #timer: Timer | undefined
  #isClosed = false

  constructor(readBarrier: () => Promise<void>, clock: Clock) {
    this.#readBarrier = readBarrier
    this.#clock = clock
    void this.#read()
  }

  get hasCaughtUp(): boolean {
    return this.#currentAtMs !== undefined && this.#clock.monotonicMs() - this.#currentAtMs < VALID_MS
  }

  close(): void {
    this.#isClosed = true
    if (this.#timer !== undefined) this.#clock.cancel(this.#timer)
  }

  async #read(): Promise<void> {
    const startedMs = this.#clock.monotonicMs()
    this.#currentAtMs = await this.#readBarrier().then(
      () => startedMs,
      () => undefined,
    )
    if (!this.#isClosed)
      this.#timer = this.#clock.after(this.hasCaughtUp ? PERIOD_MS : RETRY_MS, () => void this.#read())
  }
}
