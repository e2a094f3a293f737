/** A median, and between which values the true one lies with 95 % certainty, whatever the values' distribution is. */
export interface Median {
  readonly value: number
  readonly low: number
  readonly high: number
}

/** @param values measured one by one, at least six */
export function median(values: readonly number[]): Median {
  const sorted = values.toSorted((a, b) => a - b)
  const middle = (sorted.length - 1) / 2
  // How many of n values lie below the true median is binomial, with a deviation of √n / 2.
  const reach = 0.98 * Math.sqrt(sorted.length)
  const at = (rank: number): number => sorted[Math.min(sorted.length - 1, Math.max(0, rank))] ?? Number.NaN
  return {
    value: (at(Math.floor(middle)) + at(Math.ceil(middle))) / 2,
    low: at(Math.floor(middle - reach)),
    high: at(Math.ceil(middle + reach)),
  }
}

/** The median of the ratios of values that were measured in the same round. */
export function medianRatio(values: readonly number[], references: readonly number[]): Median {
  return median(values.map((value, round) => value / references[round]!))
}

/** As `median`, for the mean, in which rare large values count. @param values independent of each other, at least thirty */
export function mean(values: readonly number[]): Median {
  const value = sum(values) / values.length
  const variance = sum(values.map((each) => (each - value) ** 2)) / (values.length - 1)
  const reach = 2 * Math.sqrt(variance / values.length)
  return { value, low: value - reach, high: value + reach }
}

/** How a set of durations is distributed. */
export interface Spread {
  readonly count: number
  readonly p50Ms: number
  readonly p90Ms: number
  readonly p99Ms: number
  readonly maxMs: number
}

export function spread(valuesMs: readonly number[]): Spread {
  const sorted = Float64Array.from(valuesMs).sort()
  const at = (share: number): number => sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? 0
  return { count: sorted.length, p50Ms: at(0.5), p90Ms: at(0.9), p99Ms: at(0.99), maxMs: at(1) }
}

export function sum(values: readonly number[]): number {
  return values.reduce((all, one) => all + one, 0)
}
