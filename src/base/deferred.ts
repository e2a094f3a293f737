/** A promise with the functions that settle it. */
export interface Deferred<T> {
  readonly promise: Promise<T>
  readonly resolve: (value: T) => void
  readonly reject: (error: Error) => void
}

/** `Promise.withResolvers`, which Node.js 20 lacks. */
export function deferred<T = void>(): Deferred<T> {
  let resolve!: Deferred<T>['resolve']
  let reject!: Deferred<T>['reject']
  const promise = new Promise<T>((...settlers) => {
    resolve = settlers[0]
    reject = settlers[1]
  })
  return { promise, resolve, reject }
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
