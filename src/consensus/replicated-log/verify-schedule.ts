import type { Clock, Timer } from '../../base/index.ts'

/** The shortest pause between two automatic comparisons. */
const PAUSE_MS_MIN = 1_000
/** The pause is this multiple of the time that a digest takes, so comparisons use a thousandth of a node's time. */
const PAUSE_FACTOR = 1_000

export interface VerifyScheduleOptions {
  readonly clock: Clock
  readonly isLeading: () => boolean
  /** How long this node's last digest took; undefined before the first one. */
  readonly digestMs: () => number | undefined
  readonly verify: () => Promise<unknown>
}

/**
 * Starts comparisons of the nodes' states: on the leader after commands, and on any node after it has started or
 * restored a snapshot. An idle log writes nothing.
 */
export class VerifySchedule {
  readonly #options: VerifyScheduleOptions
  readonly #timer: Timer
  #hasApplied = false
  #hasRestored = false
  #isRunning = false
  #lastMs: number

  constructor(options: VerifyScheduleOptions) {
    this.#options = options
    this.#lastMs = options.clock.monotonicMs()
    this.#timer = options.clock.every(PAUSE_MS_MIN, () => void this.#tick())
  }

  /** A command was applied. */
  applied(): void {
    this.#hasApplied = true
  }

  restored(): void {
    this.#hasRestored = true
  }

  close(): void {
    this.#options.clock.cancel(this.#timer)
  }

  #isDue(): boolean {
    const { clock, isLeading } = this.#options
    const digestMs = this.#options.digestMs()
    if (this.#hasRestored) return true
    if (!this.#hasApplied) return false
    return digestMs === undefined || (isLeading() && clock.monotonicMs() - this.#lastMs >= digestMs * PAUSE_FACTOR)
  }

  async #tick(): Promise<void> {
    if (this.#isRunning || !this.#isDue()) return
    const hadRestored = this.#hasRestored
    this.#isRunning = true
    this.#hasApplied = false
    this.#hasRestored = false
    try {
      await this.#options.verify()
    } catch (error) {
      // Retry if there was no leader. The verifier has reported anything else.
      if ((error as { retryable?: boolean }).retryable === true) {
        this.#hasApplied = true
        this.#hasRestored ||= hadRestored
      }
    }
    this.#lastMs = this.#options.clock.monotonicMs()
    this.#isRunning = false
  }
}
