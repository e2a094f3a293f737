import { sleep, toError } from '../../../base/index.ts'
import { SagaTablesError } from '../errors.ts'
import type { Slot } from '../runner/concurrency-slots.ts'
import type { SagaRunParts } from '../runner/runner-parts.ts'
import { never, Signal } from '../signal.ts'

const PAUSE_MS_MIN = 100
const PAUSE_MS_MAX = 5 * 60_000
/** The end of an outage is noticed within this time. */
const OUTAGE_PAUSE_MS_MAX = 2_000

/**
 * Controls when one saga may run an attempt: while it holds a concurrency slot, after the backoff that follows a
 * failure, and until its runner stops it.
 */
export class RetryPacer {
  readonly #parts: SagaRunParts
  readonly #named: { readonly saga: string; readonly id: string }
  readonly #slot: Slot
  readonly #underWay = new Set<Promise<unknown>>()
  readonly #closing = new Signal()
  readonly #halted = new Signal()
  /** Callbacks that cut the current backoff pauses short. */
  readonly #wakers = new Set<() => void>()
  /** The number of running attempts that have finished their work and are only waiting. */
  #pastWork = 0
  #failure: Error | undefined

  constructor(parts: SagaRunParts, id: string, slot: Slot) {
    this.#parts = parts
    this.#named = { saga: slot.name, id }
    this.#slot = slot
  }

  /** The most recent error that caused a retry. */
  get failure(): Error | undefined {
    return this.#failure
  }

  /** Resolves when this runner has stopped working on the saga. */
  get halted(): Promise<void> {
    return this.#halted.fired
  }

  /** Whether an attempt is running or backing off. */
  get isBusy(): boolean {
    return this.#underWay.size > 0 || this.#wakers.size > 0
  }

  /** Starts no more attempts. Running ones may still write their receipts. */
  close(): void {
    this.#closing.fire()
    this.#wake()
  }

  /** Like `close`, but also stops all further writes for the saga. */
  halt(): void {
    this.close()
    this.#halted.fire()
  }

  /** Never resolves after `close()`: another runner continues the saga. */
  async unlessClosing(): Promise<void> {
    if (this.#closing.isFired) await never()
  }

  async unlessHalted(): Promise<void> {
    if (this.#halted.isFired) await never()
  }

  /** Resolves when the running attempts have ended. */
  async idle(): Promise<void> {
    await Promise.race([Promise.allSettled(this.#underWay), this.halted])
  }

  /** Runs one attempt of a step, a compensation or a confirmation as soon as the saga has a slot. */
  async attempt<T>(work: () => Promise<T>): Promise<T> {
    await this.unlessClosing()
    await this.#parts.slots.acquire(this.#slot)
    if (this.#closing.isFired) await never()
    const attempt = work()
    this.#underWay.add(attempt)
    try {
      const result = await attempt
      // A parallel step may still be failing.
      if (this.#wakers.size === 0) this.#fail(undefined)
      return result
    } finally {
      this.#underWay.delete(attempt)
      if (this.#wakers.size > 0) this.#yieldSlot()
    }
  }

  /** Logs a failure of the application's code, and waits until the next attempt is due. */
  async pauseAfter(what: string, thrown: unknown, failures: number): Promise<void> {
    if (this.#halted.isFired) await never()
    const hint = failures === 1 ? '. If the failure is permanent, throw Refused' : ''
    const message = `${what} failed and is retried`
    if (thrown instanceof SagaTablesError) this.#reportOutage(message, thrown)
    else this.#warn(message + hint, thrown, failures)
    await this.#pause(failures, PAUSE_MS_MAX)
    await this.unlessClosing()
  }

  /**
   * Retries `work` until the journal or the coordinators respond, so that their errors never reach the saga's function.
   */
  async throughOutages<T>(what: string, work: () => Promise<T>): Promise<T> {
    const before = this.#failure
    for (let failures = 1; ; failures++) {
      if (this.#halted.isFired) await never()
      try {
        const result = await work()
        if (failures > 1) this.#fail(before)
        return result
      } catch (thrown) {
        // The next runner resumes from the stored state.
        if (this.#closing.isFired) this.halt()
        else this.#reportOutage(`${what} failed and is retried`, thrown)
        await this.#pause(failures, OUTAGE_PAUSE_MS_MAX)
      }
    }
  }

  /**
   * Called when the saga starts to compensate. Cuts backoffs short and clears the failing flag, so that its
   * compensations don't queue behind the retries of other sagas.
   */
  endRetries(): void {
    if (!this.#halted.isFired) this.#parts.slots.setFailing(this.#slot, false)
    this.#wake()
  }

  /** Runs a wait that follows the work of an attempt, and so needs no slot. */
  async afterWork(wait: () => Promise<void>): Promise<void> {
    this.#pastWork += 1
    try {
      await wait()
    } finally {
      this.#pastWork -= 1
    }
  }

  #wake(): void {
    for (const wake of this.#wakers) wake()
  }

  async #pause(failures: number, maxMs: number): Promise<void> {
    if (this.#closing.isFired) return
    const { clock, random } = this.#parts
    const pauseMs = Math.min(maxMs, PAUSE_MS_MIN * 2 ** Math.min(failures - 1, 20)) * (0.5 + random() / 2)
    const woken = new Signal()
    this.#wakers.add(woken.fire)
    this.#yieldSlot()
    await Promise.race([sleep(clock, pauseMs), woken.fired])
    this.#wakers.delete(woken.fire)
  }

  #yieldSlot(): void {
    if (this.#underWay.size <= this.#pastWork) this.#parts.slots.release(this.#slot)
  }

  #warn(message: string, thrown: unknown, failures: number): void {
    this.#fail(toError(thrown))
    this.#parts.logger.warn({ ...this.#named, failures, err: this.#failure }, message)
  }

  /** An outage affects every saga, so only the first one logs it. */
  #reportOutage(message: string, thrown: unknown): void {
    this.#fail(toError(thrown))
    this.#parts.failures.warn(message, thrown, this.#named)
  }

  #fail(failure: Error | undefined): void {
    this.#failure = failure
    if (!this.#halted.isFired) this.#parts.slots.setFailing(this.#slot, failure !== undefined)
  }
}
