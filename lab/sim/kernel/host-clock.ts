/** The wall-clock time at which every run begins, in ms since 1970. */
export const EPOCH_MS = Date.UTC(2026, 0, 1)

/** One machine's clock. It may run fast or slow, and its wall clock may be wrong and jump. */
export class HostClock {
  readonly rate: number
  #wallOffsetMs: number

  constructor(rate = 1, wallOffsetMs = 0) {
    this.rate = rate
    this.#wallOffsetMs = wallOffsetMs
  }

  /** The monotonic clock of a process that started at the true time `sinceMs`. */
  monotonicMs(trueMs: number, sinceMs: number): number {
    return (trueMs - sinceMs) * this.rate
  }

  wallMs(trueMs: number): number {
    return Math.floor(EPOCH_MS + this.#wallOffsetMs + trueMs * this.rate)
  }

  /** The true time that passes while this clock advances by `ms`. */
  trueDelay(ms: number): number {
    return ms / this.rate
  }

  jumpWall(byMs: number): void {
    this.#wallOffsetMs += byMs
  }
}
