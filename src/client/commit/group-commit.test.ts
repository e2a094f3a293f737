import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { sleep, systemClock } from '../../base/index.ts'
import { GroupCommit } from './group-commit.ts'

beforeEach(() => void vi.useFakeTimers({ now: 0, toFake: ['setTimeout', 'clearTimeout', 'Date'] }))
afterEach(() => void vi.useRealTimers())

/** When transactions go on that begin together, and whose PREPARE takes so long. A negative time ends with a refusal. */
async function timesOf(prepareMs: readonly number[]): Promise<number[]> {
  const group = new GroupCommit({ ...systemClock, monotonicMs: () => Date.now() })
  const times = prepareMs.map(async (ms) => {
    const fromMs = group.preparing()
    await sleep(systemClock, Math.abs(ms))
    await (ms > 0 ? group.prepared(fromMs) : group.failed())
    return Math.sign(ms) * Date.now()
  })
  await vi.advanceTimersByTimeAsync(60_000)
  return Promise.all(times)
}

test.each([
  ['one or two transactions never wait', [20, 21], [20, 21]],
  ['a group leaves as soon as no other transaction is in PREPARE', [20, 21, 22], [22, 22, 22]],
  ['a quick PREPARE is followed by a short wait', [1, 3, 4], [2, 3, 4]],
  ['a group waits for as long as its first PREPARE took', [4, 5, 900], [8, 8, 900]],
  ['databases that hang delay other transactions by 5 ms at most', [100, 30_000, 30_000], [105, 30_000, 30_000]],
  ['a refusal is passed on at once, and is not waited for any longer', [20, -21, -22], [22, -21, -22]],
])('%s', async (_name, prepareMs, expected) => {
  expect(await timesOf(prepareMs)).toEqual(expected)
})
