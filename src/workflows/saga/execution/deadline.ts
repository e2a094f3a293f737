import type { Clock, Timer } from '../../../base/index.ts'
import type { SagaRow } from '../journal/saga-rows.ts'

/** Calls `onExpired` when a saga exceeds its `deadlineMs`. */
export class Deadline {
  readonly #clock: Clock
  readonly #untilMs: number
  readonly #onExpired: () => void
  #timer: Timer | undefined

  constructor(clock: Clock, { ageMs }: SagaRow, deadlineMs: number, onExpired: () => void) {
    this.#clock = clock
    this.#untilMs = clock.monotonicMs() + deadlineMs - ageMs
    this.#onExpired = onExpired
    this.#check()
  }

  stop(): void {
    if (this.#timer !== undefined) this.#clock.cancel(this.#timer)
  }

  #check(): void {
    const leftMs = this.#untilMs - this.#clock.monotonicMs()
    if (leftMs <= 0) return this.#onExpired()
    // A timer can't be set for more than 24 days, so check again when it fires.
    this.#timer = this.#clock.after(leftMs, () => this.#check())
  }
}
