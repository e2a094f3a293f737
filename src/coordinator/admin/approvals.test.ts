import { randomFillSync } from 'node:crypto'
import { expect, test } from 'vitest'
import type { Clock } from '../../base/index.ts'
import { Approvals } from './approvals.ts'

const ORDER = {
  method: 'settle.force',
  parameters: { txid: 'x', branch: 1, action: 'abort', mean: 'againstDecision', reason: 'a refund' },
  by: 'anna',
  from: '10.0.0.9:1, anna',
}

test('an order waits 15 minutes for another operator, under a code of its own', () => {
  let nowMs = 0
  const clock = { monotonicMs: () => nowMs } as Clock
  const approvals = new Approvals({ clock, randomFill: randomFillSync, isNeeded: true })
  const codeOf = (order: typeof ORDER): string => {
    try {
      return approvals.require(order)
    } catch (error) {
      return /--approve (\w{4})$/.exec((error as Error).message)![1]!
    }
  }
  const code = codeOf(ORDER)
  expect(codeOf(ORDER), 'the command repeats an order whose answer was lost').toBe(code)
  expect(codeOf({ ...ORDER, by: 'ben' })).not.toBe(code)
  expect(approvals.answer().orders[0]).toEqual({
    code,
    by: 'anna',
    txid: 'x',
    words: 'abort branch 1 against the decision',
    reason: 'a refund',
    leftMs: 900_000,
  })
  expect(approvals.approvedBy(code.toLowerCase(), 'ben').parameters).toEqual(ORDER.parameters)
  for (const who of ['anna', undefined])
    expect(() => approvals.approvedBy(code, who)).toThrow(
      /anna requested this override, so another operator must approve it/,
    )
  nowMs = 900_000
  expect(() => approvals.approvedBy(code, 'ben')).toThrow(/no override is pending with the code/)
  expect(approvals.answer().orders).toEqual([])
})
