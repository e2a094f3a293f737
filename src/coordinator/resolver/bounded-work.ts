/**
 * Runs `work` for all items, at most `limit` at a time. Stops early when one call returns false.
 * Rejects with the first rejection.
 */
export async function forEachLimited<T>(
  items: readonly T[],
  limit: number,
  work: (item: T) => Promise<boolean>,
): Promise<void> {
  let next = 0
  const worker = async (): Promise<void> => {
    while (next < items.length) {
      const item = items[next++]!
      if (!(await work(item))) next = items.length
    }
  }
  await Promise.all(Array.from({ length: Math.min(limit, items.length) }, worker))
}
