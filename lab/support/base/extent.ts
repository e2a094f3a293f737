// Runs differ in the amount of a search, and in which cases it draws.

/** How much to search: seeds, rounds, kills or milliseconds. `npm run test:long` takes the second amount, in files with the tag `search`. */
export function amount(usual: number, long: number): number {
  return process.env.CONCORDAT_TESTS === 'long' ? long : usual
}

/** Chooses the cases of every search. CI derives it from the commit, and the long run draws it. Otherwise it is 0. */
export const SEED = Number(process.env.CONCORDAT_SEED || 0)
if (!Number.isInteger(SEED) || SEED < 0 || SEED >= 2 ** 24) {
  throw new Error(
    `CONCORDAT_SEED must be an integer from 0 to ${2 ** 24 - 1}, but it is "${process.env.CONCORDAT_SEED}"`,
  )
}

/** The seeds of a search, which follow `SEED`. */
export function seeds(count: number): number[] {
  return Array.from({ length: count }, (_, index) => SEED + 1 + index)
}

/** The same seeds in batches of at most `size`, for a search that would take longer than one test may. */
export function batches(count: number, size: number): { readonly batch: readonly number[] }[] {
  const all = seeds(count)
  return Array.from({ length: Math.ceil(count / size) }, (_, at) => ({ batch: all.slice(at * size, (at + 1) * size) }))
}

/** The step of tests that crash at each of many places. The long run skips none. */
export const CRASH_STRIDE = amount(13, 1)

/** The first of the places that such a test tries. Successive commits begin at different ones, and so cover all. */
export const CRASH_OFFSET = SEED % CRASH_STRIDE
