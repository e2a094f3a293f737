import { expect, test } from 'vitest'
import { chartsOf, type Sample } from './charts.ts'

const NOW_MS = 1_700_000_000_000

test('an hour has at most 180 points, which average rates, keep peaks, and leave gaps empty', () => {
  const samples = Array.from(
    { length: 3_600 },
    (_, ago): Sample => [NOW_MS - 1_000 * ago, ago % 2 ? 10 : 30, 0, 2, ago === 90 ? 900 : 5, 0],
  )
  const known = samples.filter(([endMs]) => endMs > NOW_MS - 600_000 || endMs <= NOW_MS - 660_000)
  const { series, stepMs } = chartsOf(known, { range: null, nowMs: NOW_MS })
  expect([series.commits.length, stepMs]).toEqual([180, 20_000])
  expect(new Set(series.commits)).toEqual(new Set([20, null]))
  expect(series.p99.filter((value) => value !== 5)).toEqual([null, null, null, 900])
  expect(chartsOf(known, { range: '5m', nowMs: NOW_MS }).stepMs).toBe(2_000)
})
