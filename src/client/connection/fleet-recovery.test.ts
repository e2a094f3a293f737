import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { systemClock } from '../../base/index.ts'
import { type Refusal, refusal } from '../../protocol/index.ts'
import { FleetRecovery } from './fleet-recovery.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

function fleet(ageMs: number | null) {
  const leader = { ageMs, refusal: undefined as Refusal | undefined, requests: [] as string[] }
  const recovery = new FleetRecovery(async (method) => {
    leader.requests.push(method)
    return leader.refusal ?? JSON.stringify(method === 'recovery.oldest' ? { ageMs: leader.ageMs } : { inDoubt: [] })
  }, systemClock)
  const after = (ms: number): Promise<number> => vi.advanceTimersByTimeAsync(ms).then(() => recovery.oldestInDoubtMs)
  return { leader, recovery, after }
}

test('nothing is sent before the first read or after close(), and the age is NaN until the leader knows it', async () => {
  const { leader, recovery, after } = fleet(null)
  expect([await after(60_000), leader.requests.length, await after(1_000)]).toEqual([Number.NaN, 0, Number.NaN])
  leader.ageMs = 0
  expect(await after(1_000)).toBe(0)
  recovery.close()
  const sent = leader.requests.length
  await after(60_000)
  expect(leader.requests).toHaveLength(sent)
})

test.each([0, null])('without a leader, the time since the last answer replaces an age of %s', async (ageMs) => {
  const { leader, after } = fleet(ageMs)
  await after(0)
  await after(0)
  leader.refusal = refusal('NOT_LEADER')
  expect([await after(15_000), await after(45_000)]).toEqual([ageMs ?? Number.NaN, 60_000])
  Object.assign(leader, { ageMs: 0, refusal: undefined })
  expect(await after(5_000)).toBe(0)
})

test('a branch grows older between two answers', async () => {
  const { recovery, after } = fleet(7_000)
  await recovery.resolve()
  expect(await after(2_000)).toBe(9_000)
})

test('an old answer to resolve() is not taken for an outage', async () => {
  const { recovery, after } = fleet(0)
  await recovery.resolve()
  expect([await after(3_600_000), await after(0)]).toEqual([Number.NaN, 0])
})

test('a refusal is thrown only while it lasts', async () => {
  const { leader, after } = fleet(0)
  leader.refusal = refusal('ACCESS_DENIED')
  await after(0)
  await expect(after(0)).rejects.toMatchObject({ code: 'REQUEST_REFUSED', refusal: 'ACCESS_DENIED' })
  leader.refusal = undefined
  expect(await after(5_000)).toBe(0)
})

test('resolve() fails without a leader, and concurrent calls share one request', async () => {
  const { leader, recovery } = fleet(0)
  leader.refusal = refusal('NOT_LEADER')
  await expect(recovery.resolve()).rejects.toMatchObject({ code: 'COORDINATOR_UNAVAILABLE' })
  Object.assign(leader, { refusal: undefined, requests: [] })
  await Promise.all(Array.from({ length: 100 }, () => recovery.resolve()))
  expect(leader.requests).toEqual(['recovery.resolve', 'recovery.oldest'])
})
