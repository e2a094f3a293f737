import type { Election } from '../sources/fleet-history.ts'

/** The rates and times of a short period; null where the source does not know. */
export type Sample = readonly [
  endMs: number,
  commitsPerSecond: number | null,
  abortsPerSecond: number | null,
  p50Ms: number | null,
  p99Ms: number | null,
  oldestInDoubtMs: number | null,
]

export const SERIES = ['commits', 'aborts', 'p50', 'p99', 'oldest'] as const
export type SeriesName = (typeof SERIES)[number]

/** Each series has one value for each step from `fromMs` on, or null for a gap. */
export interface Charts {
  readonly range: ChartRange
  readonly fromMs: number
  readonly stepMs: number
  readonly series: Readonly<Record<SeriesName, readonly (number | null)[]>>
  readonly elections: readonly Election[]
}

export const RANGES = { '5m': 300_000, '1h': 3_600_000 } as const
export type ChartRange = keyof typeof RANGES

const STEPS_MS = [1_000, 2_000, 5_000, 10_000, 20_000]
const POINTS_MAX = 180
const SPAN_MS_MIN = 60_000
/** A sample that ends just after a step's boundary belongs to the step before it. */
const LATE_MS = 100

const mean = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0) / values.length
const max = (values: readonly number[]): number => Math.max(...values)
/** Peaks must not be averaged away. */
const COMBINE: Readonly<Record<SeriesName, (values: readonly number[]) => number>> = {
  commits: mean,
  aborts: mean,
  p50: mean,
  p99: max,
  oldest: max,
}

export interface ChartOptions {
  readonly range: string | null
  readonly nowMs: number
  readonly elections?: readonly Election[]
  /** The longest time between two samples. */
  readonly sampleMs?: number
}

/** Reduces the samples to at most 180 points. The charts begin at the oldest sample, if that is within the range. */
export function chartsOf(
  samples: readonly Sample[],
  { range: asked, nowMs, elections = [], sampleMs = 0 }: ChartOptions,
): Charts {
  const range = asked === '5m' ? asked : '1h'
  const oldestMs = samples.reduce((least, [endMs]) => Math.min(least, endMs), nowMs)
  const spanMs = Math.min(RANGES[range], Math.max(SPAN_MS_MIN, nowMs - oldestMs))
  const stepMs = STEPS_MS.find((ms) => ms >= sampleMs && ms * POINTS_MAX >= spanMs)!
  const length = Math.ceil(spanMs / stepMs)
  const fromMs = (Math.ceil((nowMs - 1_000) / stepMs) - length) * stepMs
  const steps = Array.from({ length }, (): Sample[] => [])
  for (const sample of samples) steps[Math.floor((sample[0] - LATE_MS - fromMs) / stepMs)]?.push(sample)
  const seriesOf = (name: SeriesName, at: number) =>
    steps.map((step) => {
      const values = step.flatMap((sample) => sample[at + 1] ?? [])
      return values.length === 0 ? null : Number(COMBINE[name](values).toPrecision(3))
    })
  const series = Object.fromEntries(SERIES.map((name, at) => [name, seriesOf(name, at)])) as unknown as Charts['series']
  return { range, fromMs, stepMs, series, elections: elections.filter(({ atMs }) => atMs >= fromMs) }
}
