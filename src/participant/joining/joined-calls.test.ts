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

test.each([true, false])(
  'a call withholds its unused numbers only until it has answered (succeeded: %s)',
  (succeeded) => {
    const calls = new JoinedCalls(new JoinedWork(new VirtualClock(), () => 0, silentLogger), new Map())
    const numbers = [parseBranchId(63), parseBranchId(62)]
    const ticket = { cluster: parseClusterId('trips'), txid: TXIDS[0]!, call: 0, numbers, timeoutMs: 30_000 }
    const first = calls.join(ticket)!
    expect(calls.join(ticket)).toBeUndefined()
    first.seal(succeeded)
    const second = calls.join(ticket)
    calls.sweep()
    expect(second?.phase).toBe('working')
    expect(calls.find(ticket.txid, numbers[0]!)).toBe(second)
  },
)
