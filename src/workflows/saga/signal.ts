/** A one-shot latch. */
export class Signal {
  isFired = false
  fire: () => void = () => {}
  readonly fired = new Promise<void>((resolve) => {
    this.fire = () => {
      this.isFired = true
      resolve()
    }
  })
}

/**
 * Parks a function that another run will replay. Each call returns a new promise, so that the function can be
 * garbage-collected.
 */
export function never(): Promise<never> {
  return new Promise(() => {})
}
