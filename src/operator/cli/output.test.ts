import { expect, test } from 'vitest'
import { describeMs } from './output.ts'

test.each([
  [999.6, '1 s'],
  [1_250, '1.3 s'],
  [59_990, '1 min 0 s'],
  [119_600, '2 min 0 s'],
  [125_000, '2 min 5 s'],
  [3_599_900, '1 h 0 min'],
  [7_190_000, '2 h 0 min'],
])('%d ms are %s: rounding carries into the larger unit', (ms, words) => {
  expect(describeMs(ms)).toBe(words)
})
