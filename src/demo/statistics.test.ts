import { expect, test } from 'vitest'
import { OUTAGE_BEGINS_MS, outageMs, Statistics } from './statistics.ts'

const report = (committed: number[]) => ({
  kind: 'news' as const,
  committed,
  latenciesMs: [],
  aborted: 0,
  refused: 0,
  unknown: 0,
  inSteps: 0,
  undone: 0,
  faults: [],
})

test('an outage ends with its silence, not with an answer that the dead leader had sent', () => {
  expect(outageMs(1_000, [1_010, 1_020, 1_300, 1_310, 1_330])).toBe(300)
  // Applications report one after the other.
  expect(outageMs(1_000, [1_300, 1_330, 1_020, 1_310])).toBe(300)
})

test('a longer silence that begins when others may die again is not the leader’s', () => {
  const laterMs = 1_000 + OUTAGE_BEGINS_MS + 100
  const steady = Array.from({ length: 30 }, (_, i) => 1_250 + 75 * i)
  expect(outageMs(1_000, [...steady.filter((at) => at < laterMs), laterMs, laterMs + 3_000])).toBe(250)
})

test('an outage that lasts is measured when it ends, however late that is', () => {
  const statistics = new Statistics()
  statistics.watchOutage(1_000)
  statistics.add(report([1_010]))
  statistics.measureOutages(9_000)
  expect(statistics.unavailableMs).toEqual([])
  statistics.add(report([9_500]))
  statistics.measureOutages(10_000)
  expect(statistics.unavailableMs).toEqual([8_500])
})
