import { AsyncResource } from 'node:async_hooks'

/** A timer gets one of Node's after at most this time. */
const SWEEP_MS = 500

const original = setTimeout

/** The fake timers of Jest, Vitest and Sinon may be installed before this module loads. They have the property `clock`. */
const isReal = !('clock' in original)

/** The sweep belongs to no caller, so it must not retain the async context of the first one. */
const module = new AsyncResource('LongTimers')

/**
 * A timer that costs almost nothing if it is cancelled early, as nearly all timeouts are. It waits in a list, and becomes a timer of
 * Node only if it is still there at the next sweep. It does not keep the process alive, and its task has no async context.
 */
export class LongTimer {
  static #newest: LongTimer | undefined
  static #isSweepDue = false

  readonly #dueMs: number
  readonly #task: () => void
  #older: LongTimer | undefined
  #newer: LongTimer | undefined
  #state: 'listed' | 'cancelled' | NodeJS.Timeout = 'listed'

  /** False for short delays, and while a test has replaced `setTimeout`: it might never run the sweep. */
  static suits(delayMs: number): boolean {
    return delayMs >= 2 * SWEEP_MS && isReal && setTimeout === original
  }

  /** @param delayMs within the range of `setTimeout` */
  constructor(delayMs: number, task: () => void) {
    this.#dueMs = performance.now() + delayMs
    this.#task = task
    this.#older = LongTimer.#newest
    if (this.#older !== undefined) this.#older.#newer = this
    LongTimer.#newest = this
    if (LongTimer.#isSweepDue) return
    LongTimer.#isSweepDue = true
    module.runInAsyncScope(() => setTimeout(LongTimer.#sweep, SWEEP_MS).unref())
  }

  cancel(): void {
    if (this.#state === 'listed') this.#unlist()
    else if (this.#state !== 'cancelled') this.#state.close()
    this.#state = 'cancelled'
  }

  #unlist(): void {
    if (this.#older !== undefined) this.#older.#newer = this.#newer
    if (this.#newer === undefined) LongTimer.#newest = this.#older
    else this.#newer.#older = this.#older
    this.#older = this.#newer = undefined
  }

  static #sweep(): void {
    LongTimer.#isSweepDue = false
    const nowMs = performance.now()
    let timer = LongTimer.#newest
    while (timer !== undefined && timer.#older !== undefined) timer = timer.#older
    // Oldest first, so that timers with equal deadlines run in the order of their creation.
    while (timer !== undefined) {
      const newer: LongTimer | undefined = timer.#newer
      timer.#unlist()
      timer.#state = original(timer.#task, Math.max(1, Math.ceil(timer.#dueMs - nowMs))).unref()
      timer = newer
    }
  }
}
