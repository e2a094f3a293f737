import type { Clock } from './clock.ts'

/** How much the wall clock may gain on the monotonic clock between two calls. */
const GAIN_MS = 1_000
/** The same for the first call, because the process did not run before. */
const START_GAIN_MS = 600_000
/** After this time, a wall clock that stayed ahead is considered right, and the earlier time wrong. */
const PROVEN_MS = 86_400_000
/** The median of this many recent txids counts. */
const SAMPLES_MAX = 255

/**
 * The current time, safe for forgetting outcomes.
 *
 * Forgetting outcomes raises a watermark: older txids without a record are refused, because their outcome is no longer
 * known. The watermark can only rise. If it followed a clock that is a day ahead, every new transaction would be
 * refused for a day after the clock was corrected. So:
 *
 * 1. This time is never later than this machine's clock, nor than the median of the txids. A single wrong clock can
 *    only delay forgetting, which is always safe.
 * 2. It never runs faster than the monotonic clock, unless the wall clock has stayed ahead for a day or `trustClocks`
 *    was called. That also protects against a wrong time server that all machines use.
 */
export class TrustedTime {
  readonly #clock: Clock
  readonly #samples: number[] = []
  #sampleCount = 0
  /** The result of the last call, and the monotonic time of that call. */
  #last: { readonly trustedMs: number; readonly atMs: number }
  #gainMs = START_GAIN_MS
  /** Monotonic time since which the wall clock has been ahead. */
  #aheadSinceMs: number | undefined

  /** @param lastMs the last trusted time of an earlier run. Default: the wall clock, which is then trusted as it is */
  constructor(clock: Clock, lastMs = clock.wallMs()) {
    this.#clock = clock
    this.#last = { trustedMs: lastMs, atMs: clock.monotonicMs() }
  }

  /** Samples the time in a txid that a client has just created. */
  observe(txidMs: number): void {
    this.#samples[this.#sampleCount++ % SAMPLES_MAX] = txidMs - this.#clock.monotonicMs()
  }

  /** Milliseconds since 1970; undefined before the first txid, when there is nothing to forget. */
  nowMs(): number | undefined {
    if (this.#sampleCount === 0) return undefined
    const atMs = this.#clock.monotonicMs()
    const median = [...this.#samples].sort((a, b) => a - b)[this.#samples.length >> 1]!
    const reportedMs = Math.min(this.#clock.wallMs(), median + atMs)
    const trustedMs = this.#paced(reportedMs, atMs)
    this.#last = { trustedMs, atMs }
    this.#gainMs = GAIN_MS
    return trustedMs
  }

  /** Trusts the clocks at once, for when there is no space left to wait a day. */
  trustClocks(): void {
    this.#aheadSinceMs = Number.NEGATIVE_INFINITY
  }

  #paced(reportedMs: number, atMs: number): number {
    const paceMs = this.#last.trustedMs + atMs - this.#last.atMs
    if (reportedMs > paceMs + this.#gainMs) {
      this.#aheadSinceMs ??= atMs
      if (atMs - this.#aheadSinceMs < PROVEN_MS) return paceMs
    }
    this.#aheadSinceMs = undefined
    return reportedMs
  }
}
