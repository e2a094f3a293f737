import { expect, test } from 'vitest'
import { VirtualClock } from '../../../../lab/support/base/virtual-clock.ts'
import { ActivityRecorder, oldestInDoubtMs } from './activity-recorder.ts'

test('a leader keeps one sample a second for an hour, and a follower adds none', async () => {
  const clock = new VirtualClock()
  const recorder = new ActivityRecorder(clock, () => 7)
  recorder.leading(3)
  await clock.advance(4_000_000)
  const { samples, terms } = recorder.history(0)
  expect([samples.length, terms]).toMatchObject([3_600, [{ term: 3 }]])

  recorder.decided('a' as never, { kind: 'committed' }, 10)
  recorder.decided('b' as never, { kind: 'aborted', reason: 'presumed', participant: undefined }, undefined)
  await clock.advance(1)
  recorder.following()
  await clock.advance(5_000)
  expect(recorder.history(samples.at(-1)![0]).samples).toEqual([[expect.any(Number), 1, 1, 10.2, 10.2, 7]])
})

const idle = { overdue: () => [], undecidedSinceMs: undefined }

test('a branch that was young at the last scan does not count as being in doubt until the next one', () => {
  const oldest = (oldestMs: number) =>
    oldestInDoubtMs(idle, { resources: [{ oldestMs, scanAgeMs: 4_000 }] } as never, 0)
  expect([oldest(4_005), oldest(9_000)]).toEqual([0, 9_000])
})

test('a database that can’t be read leaves a gap in the chart, not a zero', () => {
  expect(oldestInDoubtMs(idle, { resources: [{ error: 'it is down' }] } as never, 0)).toBeNull()
})

test('a prepared transaction that waits for the log counts as being in doubt, although no scan has found it', () => {
  const oldest = (nowMs: number) =>
    oldestInDoubtMs({ ...idle, undecidedSinceMs: 100 }, { resources: [] } as never, nowMs)
  expect([oldest(105), oldest(9_100)]).toEqual([0, 9_000])
})
