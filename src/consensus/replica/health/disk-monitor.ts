export interface DiskMonitorOptions {
  readonly tickMs: number
  /** After this time an unfinished write counts as stuck, in ticks. */
  readonly patienceTicks: number
  /** How long the oldest unfinished write has been waiting. */
  readonly oldestWriteMs: () => number
}

/**
 * Detects a disk that hangs. A leader with a slow disk can still commit, because its followers are a majority without
 * it. But its memory fills, its answers wait for its own state machine, and finally it accepts nothing more. Any
 * follower would be a better leader.
 *
 * Elapsed time alone is not enough: after a long pause of the whole process, even a fast write looks old. So ticks must
 * have elapsed too, which happens only while the process runs.
 */
export class DiskMonitor {
  readonly #options: DiskMonitorOptions
  #slowTicks = 0

  constructor(options: DiskMonitorOptions) {
    this.#options = options
  }

  /** Advances by `ticks`. @returns true when one write has been waiting for too long; then the count begins again */
  tick(ticks: number): boolean {
    const { tickMs, patienceTicks, oldestWriteMs } = this.#options
    const ageMs = oldestWriteMs()
    // A busy disk has an unfinished write at each tick, but never an old one.
    this.#slowTicks = ageMs >= tickMs ? this.#slowTicks + ticks : 0
    if (this.#slowTicks < patienceTicks || ageMs < patienceTicks * tickMs) return false
    this.#slowTicks = 0
    return true
  }
}
