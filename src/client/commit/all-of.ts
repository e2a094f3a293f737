/** Waits as `Promise.all` does. Most transactions prepare a single branch, which needs no further promise. */
export function allOf(promises: readonly Promise<unknown>[]): Promise<unknown> {
  return promises.length === 1 ? promises[0]! : Promise.all(promises)
}
