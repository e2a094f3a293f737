/** A promise with the functions that settle it. */
export interface Deferred<T> {
  readonly promise: Promise<T>
  readonly resolve: (value: T) => void
  readonly reject: (error: Error) => void
}

/** `Promise.withResolvers`, which Node.js 20 lacks. */
export function deferred<T = void>(): Deferred<T> {
  let settlers!: Omit<Deferred<T>, 'promise'>
  const promise = new Promise<T>((resolve, reject) => {
    settlers = { resolve, reject }
  })
  return { promise, ...settlers }
}

/** As `Promise.all(works).then(resolved, rejected)` without the values, and with two promises fewer. */
export function whenAll(
  works: readonly Promise<unknown>[],
  resolved: () => void,
  rejected: (error: unknown) => void,
): void {
  let left = works.length
  const oneResolved = (): void => {
    left -= 1
    if (left === 0) resolved()
  }
  const oneRejected = (error: unknown): void => {
    if (left < 0) return
    left = -1
    rejected(error)
  }
  if (left === 0) resolved()
  for (const work of works) work.then(oneResolved, oneRejected)
}
