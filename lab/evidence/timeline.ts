import type { Call } from './journal.ts'

export type Point = readonly [startMs: number, latencyMs: number]

export interface Timeline {
  /** The answered calls. Of those that would cover each other in the chart, only one is kept, so no outlier is lost. */
  readonly points: Readonly<Record<'ok' | 'fail' | 'unknown', readonly Point[]>>
  readonly bucketMs: number
  /** The successes that ended in each bucket. */
  readonly successes: readonly number[]
}

const COLUMNS = 400
const ROWS_PER_DECADE = 16
const BUCKETS_MAX = 200
const BUCKET_MS_MIN = 250

export const latencyMsOf = ({ startUs, endUs = startUs }: Call): number => (endUs - startUs) / 1_000

export function timelineOf(calls: readonly Call[], durationMs: number): Timeline {
  const cells = { ok: new Map<string, Point>(), fail: new Map<string, Point>(), unknown: new Map<string, Point>() }
  const bucketMs = BUCKET_MS_MIN * Math.max(1, Math.ceil(durationMs / BUCKETS_MAX / BUCKET_MS_MIN))
  const successes = Array<number>(Math.floor(durationMs / bucketMs) + 1).fill(0)
  for (const call of calls) {
    if (call.answer === 'killed') continue
    const [startMs, latencyMs] = [call.startUs / 1_000, latencyMsOf(call)]
    const cell = `${Math.floor((startMs / durationMs) * COLUMNS)} ${Math.floor(Math.log10(latencyMs) * ROWS_PER_DECADE)}`
    cells[call.answer].set(cell, [Math.round(startMs), Number(latencyMs.toPrecision(3))])
    if (call.answer === 'ok')
      successes[Math.min(successes.length - 1, Math.floor((startMs + latencyMs) / bucketMs))]! += 1
  }
  const points = { ok: [...cells.ok.values()], fail: [...cells.fail.values()], unknown: [...cells.unknown.values()] }
  return { points, bucketMs, successes }
}

/** The longest time between `fromMs` and `toMs` in which no call of any process succeeded. @param successesMs ascending */
export function longestGapMs(successesMs: readonly number[], fromMs: number, toMs: number): number {
  const times = [fromMs, ...successesMs.filter((ms) => ms > fromMs && ms < toMs), toMs]
  return Math.round(times.reduce((longest, ms, at) => Math.max(longest, ms - (times[at - 1] ?? ms)), 0))
}
