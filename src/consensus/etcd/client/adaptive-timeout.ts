import type { Clock } from '../../../base/index.ts'

/** With a fast etcd, the client tries another member after this time. */
const TIMEOUT_MS_MIN = 1_000
/** With etcd's default timing, a member gives up on a request after 7 s. */
export const TIMEOUT_MS_MAX = 20_000
/** The first call on a connection takes up to three round trips: TCP, TLS, and the call. */
const FACTOR = 3
/** How long a slow answer extends the timeout. */
const WINDOW_MS = 15_000

/**
 * How long to wait for a member of etcd: a multiple of the slowest recent answer. Only answers count, so a silent
 * member does not delay the failover from the next one.
 */
export class AdaptiveTimeout {
  readonly #clock: Clock
  #slowAnswers: { readonly durationMs: number; readonly atMs: number }[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get ms(): number {
    return Math.min(TIMEOUT_MS_MAX, Math.max(TIMEOUT_MS_MIN, FACTOR * this.slowestMs))
  }

  /** The duration of the slowest recent answer; 0 if none was slow enough to extend the timeout. */
  get slowestMs(): number {
    const sinceMs = this.#clock.monotonicMs() - WINDOW_MS
    this.#slowAnswers = this.#slowAnswers.filter(({ atMs }) => atMs > sinceMs)
    return Math.max(0, ...this.#slowAnswers.map(({ durationMs }) => durationMs))
  }

  /** Records an answer, also one that arrived after its timeout. */
  record(durationMs: number): void {
    if (FACTOR * durationMs > TIMEOUT_MS_MIN) this.#slowAnswers.push({ durationMs, atMs: this.#clock.monotonicMs() })
  }
}
