import { expect, test } from 'vitest'
import type { Clock } from './clock.ts'
import { TrustedTime } from './trusted-time.ts'

const START_MS = 1_750_000_000_000
const HOUR_MS = 3_600_000

/** A clock that a test moves, and its lead over the true time. */
function machine(aheadMs = 0) {
  const machine = { passedMs: 0, aheadMs }
  const clock = {
    monotonicMs: () => 7 + machine.passedMs,
    wallMs: () => START_MS + machine.passedMs + machine.aheadMs,
  } as Clock
  return Object.assign(machine, { clock })
}

/** Some seconds go by, in which clients with these clocks begin transactions. */
function pass(time: TrustedTime, at: ReturnType<typeof machine>, ms: number, ...clientsAheadMs: readonly number[]) {
  at.passedMs += ms
  for (const aheadMs of clientsAheadMs) time.observe(START_MS + at.passedMs + aheadMs)
  return (time.nowMs() ?? Number.NaN) - START_MS - at.passedMs
}

test('it is the wall clock, once a txid was heard', () => {
  const at = machine()
  const time = new TrustedTime(at.clock)
  expect(time.nowMs()).toBeUndefined()
  expect(pass(time, at, 5_000, 0)).toBe(0)
  expect(pass(time, at, 40 * 86_400_000)).toBe(0)
})

test('a machine that is ahead of most clients follows them, and one client that is ahead moves nothing', () => {
  const at = machine(24 * HOUR_MS)
  const time = new TrustedTime(at.clock)
  expect(pass(time, at, 5_000, 0, 24 * HOUR_MS, 0)).toBe(0)
  at.aheadMs = 0
  expect(pass(time, at, 5_000, HOUR_MS)).toBe(0)
})

test('when all clocks leap ahead together it goes on at its pace, and is right when they are set right', () => {
  const at = machine()
  const time = new TrustedTime(at.clock)
  pass(time, at, 5_000, 0)
  for (const aheadMs of [24 * HOUR_MS, 26 * HOUR_MS]) {
    at.aheadMs = aheadMs
    expect(pass(time, at, 3 * HOUR_MS, ...Array(300).fill(aheadMs))).toBe(0)
  }
  at.aheadMs = 0
  expect(pass(time, at, 5_000, 0)).toBe(0)
})

test('a clock that leaps ahead before the first look is not believed either', () => {
  const at = machine()
  const time = new TrustedTime(at.clock)
  at.aheadMs = 24 * HOUR_MS
  expect(pass(time, at, 5_000, 24 * HOUR_MS)).toBe(0)
})

test('a lead that lasts for a day is the true time, and so is one for which there is no room to wait', () => {
  const at = machine()
  const time = new TrustedTime(at.clock)
  pass(time, at, 5_000, 0)
  at.aheadMs = HOUR_MS
  const clients = Array(300).fill(HOUR_MS)
  expect(pass(time, at, 5_000, ...clients)).toBe(0)
  expect(pass(time, at, 25 * HOUR_MS, ...clients)).toBe(HOUR_MS)
  at.aheadMs = 2 * HOUR_MS
  expect(pass(time, at, 5_000, ...clients, ...clients.map(() => 2 * HOUR_MS))).toBe(HOUR_MS)
  time.trustClocks()
  expect(pass(time, at, 5_000)).toBe(2 * HOUR_MS)
})

test('a process that starts while all clocks are ahead goes on from what was trusted before', () => {
  const at = machine(24 * HOUR_MS)
  const time = new TrustedTime(at.clock, START_MS)
  expect(pass(time, at, 5_000, 24 * HOUR_MS)).toBe(0)
})
