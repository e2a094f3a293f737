/** The buckets of a latency histogram grow by a factor of 2^(1/6), about 12%. */
const BUCKETS_PER_DOUBLING = 6
export const BUCKETS = 160

/** Bucket 0 ends at a hundredth of a millisecond. */
export function bucketOf(ms: number): number {
  return Math.min(BUCKETS - 1, Math.max(0, Math.ceil(Math.log2(ms * 100) * BUCKETS_PER_DOUBLING)))
}

/** The upper bound of the bucket that contains the quantile `share`. */
export function percentile(counts: readonly number[], share: number): number | undefined {
  let left = Math.ceil(counts.reduce((a, b) => a + b, 0) * share)
  if (left === 0) return undefined
  const bucket = counts.findIndex((count) => {
    left -= count
    return left <= 0
  })
  return 2 ** (bucket / BUCKETS_PER_DOUBLING) / 100
}
