import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { waitFor } from './wait-for.ts'

beforeEach(() => {
  vi.useFakeTimers()
})
afterEach(() => {
  vi.useRealTimers()
})

const never = { what: 'tickets to answer', throwIfCancelled: () => {}, say: () => {} }

test('a wait goes on for as long as there is progress, and names what it waits for', async () => {
  const said: string[] = []
  const startMs = performance.now()
  const minutes = (): number => Math.floor((performance.now() - startMs) / 60_000)
  const waiting = waitFor({
    ...never,
    missing: async () => (minutes() < 20 ? `${20 - minutes()} left` : undefined),
    say: (line) => said.push(line),
  })
  await vi.advanceTimersByTimeAsync(21 * 60_000)
  await waiting
  expect(said[0]).toBe('waiting for tickets to answer (20 left)')
  expect(said.length).toBeGreaterThan(100)
})

test('five minutes without progress end it with a clear error', async () => {
  const waiting = expect(waitFor({ ...never, missing: async () => 'ECONNREFUSED' })).rejects.toMatchObject({
    code: 'DEMO_TIMEOUT',
    retryable: true,
    message: expect.stringContaining('5 minutes for tickets to answer (ECONNREFUSED)'),
  })
  await vi.advanceTimersByTimeAsync(6 * 60_000)
  await waiting
})

test('a process that ended ends the wait at once', async () => {
  const throwIfCancelled = (): never => {
    throw new Error('tickets ended by itself')
  }
  await expect(waitFor({ ...never, missing: async () => 'ECONNREFUSED', throwIfCancelled })).rejects.toThrow(
    'by itself',
  )
})
