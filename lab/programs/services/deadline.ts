import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import { type Clock, systemClock, type Timer } from '../../../src/base/index.ts'

const admitting = new AsyncLocalStorage<Deadline>()
const onCancel = new WeakMap<Timer, () => void>()

/** The services' clock. It is the real one, except that a program can make a `Deadline` pass early. */
export const SERVICE_CLOCK: Clock = {
  ...systemClock,
  after(delayMs, task) {
    const timer = systemClock.after(delayMs, task)
    admitting.getStore()?.note(delayMs, task, timer)
    return timer
  },
  cancel(timer) {
    onCancel.get(timer)?.()
    systemClock.cancel(timer)
  },
}

/** The deadline of one joined call: the longest timer that its service sets between the request and the handler. */
export class Deadline {
  #longest = { delayMs: 0, task(): void {} }
  #isKnown = false
  #cancelled = Promise.withResolvers<void>()

  /** Runs the middleware. */
  during(admit: () => void): void {
    admitting.run(this, admit)
  }

  note(delayMs: number, task: () => void, timer: Timer): void {
    if (this.#isKnown || delayMs <= this.#longest.delayMs) return
    this.#longest = { delayMs, task: AsyncResource.bind(task) }
    this.#cancelled = Promise.withResolvers<void>()
    onCancel.set(timer, this.#cancelled.resolve)
  }

  noteHandler(): void {
    this.#isKnown = true
  }

  pass(): void {
    this.#longest.task()
  }

  /** Resolves when the service has removed the call from its memory. */
  get swept(): Promise<void> {
    return this.#cancelled.promise
  }
}
