import { beforeEach, expect, test } from 'vitest'
import { VirtualClock } from '../../../../lab/support/base/virtual-clock.ts'
import { isPending } from '../../../../lab/support/kv/participant.ts'
import { ReadThrottle } from './read-throttle.ts'

const MIB = 1024 * 1024

let clock: VirtualClock
let bytesQueued: number
let room: ReadThrottle

beforeEach(() => {
  clock = new VirtualClock()
  bytesQueued = 0
  room = new ReadThrottle(clock, () => bytesQueued)
})

test('reads are let in as long as the largest answers of all of them have room, and then in their order', async () => {
  const places = Array.from({ length: 8 }, () => room.slot())
  const entered: number[] = []
  for (const [index, place] of places.entries()) void place.enter().then(() => entered.push(index))
  await isPending(Promise.resolve())
  expect(entered).toEqual([0, 1, 2, 3, 4])
  places[3]!.leave()
  places[3]!.leave()
  await isPending(Promise.resolve())
  expect(entered).toEqual([0, 1, 2, 3, 4, 5])
  // One read leaves, but its answer is still queued. There is no room for another read until the answer is sent.
  bytesQueued = 2 * MIB
  places[0]!.leave()
  await isPending(Promise.resolve())
  expect(entered).toHaveLength(6)
  bytesQueued = 0
  room.admitWaiting()
  await isPending(Promise.resolve())
  expect(entered).toEqual([0, 1, 2, 3, 4, 5, 6])
  expect(clock.timers).toBe(1)
})

test('a read that finds no room in time is refused, and later ones are not held up by it', async () => {
  bytesQueued = 12 * MIB
  const late = room.slot()
  const entering = late.enter().catch((error: unknown) => error)
  expect(await isPending(entering)).toBe(true)
  clock.leap(5_000)
  expect(await entering).toMatchObject({ code: 'KV_BUSY', retryable: true })
  late.leave()
  bytesQueued = 0
  await room.slot().enter()
  expect(clock.timers).toBe(0)
})

test('no read waits for room in a connection that has ended', async () => {
  bytesQueued = 12 * MIB
  const entering = room.slot().enter()
  expect(await isPending(entering)).toBe(true)
  room.close()
  await entering
  expect(clock.timers).toBe(0)
})
