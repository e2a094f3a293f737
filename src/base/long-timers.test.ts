import { AsyncLocalStorage } from 'node:async_hooks'
import { expect, onTestFinished, test, vi } from 'vitest'
import { startTimeout, systemClock } from './clock.ts'

test('long timeouts run in the order of their deadlines, unless they are cancelled before or after the sweep', async () => {
  const storage = new AsyncLocalStorage<string>()
  const ran: string[] = []
  const start = (name: string, delayMs: number) =>
    storage.run('caller', () => startTimeout(systemClock, delayMs, () => ran.push(storage.getStore() ?? name)))
  const oldest = start('oldest', 1_000)
  start('last', 1_600)
  const middle = start('middle', 1_000)
  const swept = start('swept', 1_300)
  startTimeout(systemClock, 1_000, () => {
    ran.push('first')
    systemClock.cancel(swept)
  })
  const newest = start('newest', 1_000)
  for (const timer of [middle, oldest, newest, middle]) systemClock.cancel(timer)
  await expect.poll(() => ran).toEqual(['first', 'last'])
})

test('fake timers of an application’s tests run a long timeout', () => {
  // The sweep is due, and no fake timer would run it.
  systemClock.cancel(startTimeout(systemClock, 5_000, () => {}))
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const task = vi.fn()
  startTimeout(systemClock, 5_000, task)
  vi.advanceTimersByTime(5_000)
  expect(task).toHaveBeenCalledOnce()
})

test('fake timers that were installed before the import get no sweep either, because a test may clear it', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const copy = './long-timers.ts?after-fake-timers'
  const { LongTimer } = await import(copy)
  expect(LongTimer.suits(5_000)).toBe(false)
})
