/** Something that happens once. */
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

/** Where a function stops that another runner begins anew. A promise for each, so that nothing keeps the function in memory. */
export function never(): Promise<never> {
  return new Promise(() => {})
}
