import { expect, test } from 'vitest'
import { TXIDS } from '../../../lab/support/base/txids.ts'
import { VirtualClock } from '../../../lab/support/base/virtual-clock.ts'
import { parseBranchId, parseClusterId, silentLogger } from '../../base/index.ts'
import { JoinedWork } from '../../client/index.ts'
import { JoinedCalls } from './joined-calls.ts'

test('a call that has ended leaves no timer, which would keep it in memory until its deadline', () => {
  const clock = new VirtualClock()
  const calls = new JoinedCalls(new JoinedWork(clock, () => 0, silentLogger), new Map())
  const numbers = [parseBranchId(63)]
  calls.join({ cluster: parseClusterId('trips'), txid: TXIDS[0]!, call: 1, numbers, timeoutMs: 30_000 })?.seal(true)
  expect(clock.timers).toBe(1)
  calls.sweep()
  expect([calls.size, clock.timers]).toEqual([0, 0])
})
