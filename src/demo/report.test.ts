import { expect, test } from 'vitest'
import { rollbackLines } from './report.ts'

test('the reasons for rollbacks add up to their number', () => {
  const faults = new Map(Object.entries({ a: 1, b: 9, c: 5, d: 2, e: 1 }))
  expect(rollbackLines(38, faults, 'fleet')).toEqual([
    '  rolled back 20 times: a seat or room was taken, or the money was not enough',
    '  rolled back 9 times: b',
    '  rolled back 5 times: c',
    '  rolled back 2 times: d',
    '  rolled back 2 times: other reasons',
  ])
  expect(rollbackLines(0, new Map(), 'fleet')).toEqual([])
})
