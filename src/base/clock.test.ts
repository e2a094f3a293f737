import { setTimeout as pause } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { systemClock } from './clock.ts'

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
