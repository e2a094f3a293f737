import { setTimeout as pause } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { VirtualClock } from '../../lab/support/base/virtual-clock.ts'
import { systemClock, waitAtMost, withinTime } from './clock.ts'

test('a delay beyond the 24 days of a Node.js timer does not end at once', async () => {
  const fired: string[] = []
  const timers = [
    systemClock.after(2 ** 31, () => fired.push('after')),
    systemClock.every(Number.MAX_SAFE_INTEGER, () => fired.push('every')),
  ]
  await pause(20)
  for (const timer of timers) systemClock.cancel(timer)
  expect(fired).toEqual([])
})

test('a wait with a limit ends with its work or at the limit, and leaves no timer', async () => {
  const clock = new VirtualClock()
  const [failure, late] = [new Error('refused'), new Error('late')]
  const waits = (work: Promise<string>) =>
    Promise.allSettled([waitAtMost(clock, 100, work), withinTime(clock, 100, work, () => late)])
  expect(await waits(Promise.resolve('done'))).toMatchObject([{ value: 'done' }, { value: 'done' }])
  expect(await waits(Promise.reject(failure))).toMatchObject([{ reason: failure }, { reason: failure }])
  expect(clock.timers).toBe(0)
  const hanging = waits(new Promise(() => {}))
  await clock.advance(100)
  expect(await hanging).toEqual([
    { status: 'fulfilled', value: undefined },
    { status: 'rejected', reason: late },
  ])
})
