import type { Clock, Timer } from './clock.ts'

/** Calls `sample` periodically between `start` and `stop`, so that the work which it observes need not report anything. */
export abstract class Sampler {
  readonly #clock: Clock
  readonly #periodMs: number
  #timer: Timer | undefined
  #isBusy = false

  constructor(clock: Clock, periodMs: number) {
    this.#clock = clock
    this.#periodMs = periodMs
  }

  /** If it returns a promise, the calls that are due before that resolves are skipped. It must not reject. */
  abstract sample(): void | Promise<void>

  /** Does nothing if it has started. */
  start(): void {
    this.#timer ??= this.#clock.every(this.#periodMs, () => this.#tick())
  }

  stop(): void {
    if (this.#timer !== undefined) this.#clock.cancel(this.#timer)
    this.#timer = undefined
  }

  #tick(): void {
    const sampling = this.#isBusy ? undefined : this.sample()
    if (sampling === undefined) return
    this.#isBusy = true
    void sampling.then(() => {
      this.#isBusy = false
    })
  }
}
