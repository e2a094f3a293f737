import { expect, test } from 'vitest'
import { type Deferred, deferred } from '../base/index.ts'
import { settle, VirtualClock } from '../base/testing/virtual-clock.ts'
import { CatchUpCheck } from './catch-up-check.ts'

test('a coordinator has caught up only while its last linearizable read succeeded and began recently', async () => {
  const clock = new VirtualClock()
  let read: Deferred<void> = deferred()
  const check = new CatchUpCheck(() => {
    read = deferred()
    return read.promise
  }, clock)
  const after = async (ms: number, end: () => void = () => {}): Promise<boolean> => {
    await clock.advance(ms)
    end()
    await settle()
    return check.hasCaughtUp
  }
  expect(await after(1_000)).toBe(false)
  // Much may have been decided during a long replay.
  expect(await after(60_000, () => read.resolve())).toBe(false)
  expect(await after(100, () => read.resolve())).toBe(true)
  expect(await after(1_000, () => read.reject(new Error('no leader')))).toBe(false)
  expect(await after(100, () => read.resolve())).toBe(true)
  expect(await after(5_000)).toBe(true)
  expect(await after(5_000)).toBe(false)
})
