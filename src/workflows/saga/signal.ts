/** A one-shot latch. */
export class Signal {
  isFired = false
  readonly #firing = Promise.withResolvers<void>()
  readonly fired = this.#firing.promise
  readonly fire = (): void => {
    this.isFired = true
    this.#firing.resolve()
  }
}

/**
 * Parks a function that another run will replay. Each call returns a new promise, so that the function can be
 * garbage-collected.
 */
export function never(): Promise<never> {
  return new Promise(() => {})
}
