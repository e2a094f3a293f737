import { ChurnMap, type Clock, type Timer } from '../base/index.ts'
import { DEFAULTS } from './defaults.ts'

/** An operation with a deadline. */
export interface Deadline {
  /** The deadline, by the monotonic clock. */
  readonly dueMs: number
  /** Called once, at most two ticks late, after the deadline was removed from the list. */
  expire(): void
}

/**
 * Many deadlines behind one coarse timer, because a timer for each request would cost more than the request. The timer runs only while
 * the list has entries.
 */
export class Deadlines {
  readonly #clock: Clock
  readonly #waiting = new ChurnMap<Deadline, Deadline>()
  #timer: Timer | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(deadline: Deadline): void {
    this.#waiting.set(deadline, deadline)
    this.#timer ??= this.#clock.every(DEFAULTS.tickMs, () => this.#sweep())
  }

  remove(deadline: Deadline): void {
    this.#waiting.delete(deadline)
  }

  /** Settles as `work` does, or resolves with `otherwise` after `waitMs`. `work` itself goes on. */
  within<T, U>(work: Promise<T>, waitMs: number, otherwise: U): Promise<T | U> {
    return new Promise((resolve, reject) => {
      const deadline = { dueMs: this.#clock.monotonicMs() + waitMs, expire: () => resolve(otherwise) }
      this.add(deadline)
      work.then(
        (value) => {
          this.remove(deadline)
          resolve(value)
        },
        (error) => {
          this.remove(deadline)
          reject(error)
        },
      )
    })
  }

  #sweep(): void {
    const nowMs = this.#clock.monotonicMs()
    for (const deadline of this.#waiting.values()) {
      if (deadline.dueMs > nowMs) continue
      this.#waiting.delete(deadline)
      deadline.expire()
    }
    if (this.#waiting.size > 0 || this.#timer === undefined) return
    this.#clock.cancel(this.#timer)
    this.#timer = undefined
  }
}
