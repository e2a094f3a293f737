/** The upper bounds of the buckets. */
export const REQUEST_SECONDS = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30]

/** Keyed by the label values, joined by newlines. The last count is the overflow bucket. */
export type DurationSeries = Map<string, { readonly counts: number[]; seconds: number }>

/**
 * A minimal histogram. Those of `prom-client` validate and hash their labels on every observation, and can't be sent to
 * another thread.
 */
export class DurationHistogram {
  readonly bounds: readonly number[]
  series: DurationSeries = new Map()

  constructor(bounds: readonly number[] = REQUEST_SECONDS) {
    this.bounds = bounds
  }

  add(labels: string, durationMs: number): void {
    const { bounds } = this
    const series = this.series.getOrInsertComputed(labels, () => ({
      counts: Array(bounds.length + 1).fill(0),
      seconds: 0,
    }))
    const seconds = durationMs / 1_000
    let at = 0
    while (at < bounds.length && seconds > bounds[at]!) at++
    series.counts[at]! += 1
    series.seconds += seconds
  }
}
