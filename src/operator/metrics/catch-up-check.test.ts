import { expect, test, vi } from 'vitest'
import { settle, VirtualClock } from '../../../lab/support/base/virtual-clock.ts'
import { CatchUpCheck } from './catch-up-check.ts'

test('a coordinator has caught up only while its last linearizable read succeeded and began recently', async () => {
  const clock = new VirtualClock()
  let read: PromiseWithResolvers<void> = Promise.withResolvers<void>()
  const readBarrier = (): Promise<void> => {
    read = Promise.withResolvers<void>()
    return read.promise
  }
  const check = new CatchUpCheck({ readBarrier, version: () => undefined }, clock)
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

test('an idle log is read once a minute, so that its leader can rest', async () => {
  const clock = new VirtualClock()
  const readBarrier = vi.fn(async () => {})
  let version = 'idle'
  const check = new CatchUpCheck({ readBarrier, version: () => version }, clock)
  const readsAfter = async (seconds: number): Promise<number> => {
    await settle()
    for (let second = 0; second < seconds; second++) await clock.advance(1_000)
    expect(check.hasCaughtUp).toBe(true)
    return readBarrier.mock.calls.length
  }
  expect(await readsAfter(59)).toBe(1)
  expect(await readsAfter(2)).toBe(2)
  version = 'another entry'
  expect(await readsAfter(2)).toBe(3)
})
