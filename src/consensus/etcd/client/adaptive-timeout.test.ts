import { expect, test } from 'vitest'
import { VirtualClock } from '../../../../lab/support/base/virtual-clock.ts'
import { AdaptiveTimeout } from './adaptive-timeout.ts'

test('the timeout follows the slowest recent answer, between 1 s and 20 s', async () => {
  const clock = new VirtualClock()
  const timeout = new AdaptiveTimeout(clock)
  timeout.record(5)
  expect(timeout.ms).toBe(1_000)
  // With a slow disk, reads stay fast.
  for (const durationMs of [1_200, 5]) timeout.record(durationMs)
  expect(timeout.ms).toBe(3_600)
  timeout.record(15_000)
  expect(timeout.ms).toBe(20_000)
  await clock.advance(10_000)
  timeout.record(500)
  await clock.advance(10_000)
  expect(timeout.ms).toBe(1_500)
  await clock.advance(10_000)
  expect(timeout.ms).toBe(1_000)
})
