import type { Clock, Timer } from '../../base/index.ts'

/**
 * Counts Raft's ticks by the monotonic clock, and wakes the node when the core has something to do. So an idle node
 * sleeps from one heartbeat or election to the next.
 *
 * A late timer catches up on the missed ticks, but after a long pause of the process (SIGSTOP, a suspended machine)
 * only on a few: the messages that arrived meanwhile are still unread, so counting the whole time would cause needless
 * elections.
 */
export class Ticker {
  readonly #clock: Clock
  readonly #tickMs: number
  readonly #lateTicksMax: number
  readonly #onWake: (ticks: number) => void
  #timer: Timer | undefined
  #wakeMs: number
  #countedMs: number
  #ticksSinceWake = 0

  /**
   * @param lateTicksMax a timer that is later than this means that the process was paused
   * @param onWake called with the ticks that were taken since the last call
   */
  constructor(clock: Clock, tickMs: number, lateTicksMax: number, onWake: (ticks: number) => void) {
    this.#clock = clock
    this.#tickMs = tickMs
    this.#lateTicksMax = lateTicksMax
    this.#onWake = onWake
    this.#countedMs = clock.monotonicMs()
    this.#wakeMs = this.#countedMs
  }

  /** The ticks that elapsed since the last call. */
  take(): number {
    const now = this.#clock.monotonicMs()
    const elapsed = Math.floor((now - this.#countedMs) / this.#tickMs)
    const wasPaused = now - this.#wakeMs > this.#lateTicksMax * this.#tickMs
    const ticks = wasPaused ? Math.min(elapsed, this.#lateTicksMax) : elapsed
    this.#countedMs = wasPaused ? now : this.#countedMs + ticks * this.#tickMs
    this.#ticksSinceWake += ticks
    return ticks
  }

  /** Wakes the node after at most this number of ticks. */
  wakeWithin(ticks: number): void {
    const wakeMs = this.#countedMs + ticks * this.#tickMs
    // An earlier timer stays: replacing it in each turn would cost more than one needless wake-up.
    if (this.#timer !== undefined && this.#wakeMs <= wakeMs) return
    this.stop()
    this.#wakeMs = wakeMs
    this.#timer = this.#clock.after(Math.max(0, wakeMs - this.#clock.monotonicMs()), this.#wake)
  }

  stop(): void {
    if (this.#timer !== undefined) this.#clock.cancel(this.#timer)
    this.#timer = undefined
  }

  readonly #wake = (): void => {
    this.#timer = undefined
    const ticks = this.#ticksSinceWake
    this.#ticksSinceWake = 0
    this.#onWake(ticks)
  }
}
