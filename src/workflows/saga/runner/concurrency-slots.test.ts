import { expect, test } from 'vitest'
import { ConcurrencySlots, type Slot } from './concurrency-slots.ts'

const slotsFor = (name: string, count: number): Slot[] =>
  Array.from({ length: count }, () => ({ name, isFailing: false }))

test('a released slot goes to the oldest waiter, and only then to a new saga', async () => {
  let offers = 0
  const slots = new ConcurrencySlots(1, () => ++offers)
  const [first, second] = slotsFor('trip', 2) as [Slot, Slot]
  expect(slots.acquire(first)).toBeUndefined()
  const granted = slots.acquire(second)
  expect(granted).toBeDefined()
  slots.leave(first)
  await granted
  expect({ offers, admits: slots.admits('trip') }).toEqual({ offers: 0, admits: false })
  slots.leave(second)
  expect({ offers, admits: slots.admits('trip') }).toEqual({ offers: 1, admits: true })
})

test('retries get half of the slots, and their name four fifths', () => {
  const slots = new ConcurrencySlots(10, () => {})
  const retries = slotsFor('greet', 10)
  for (const slot of retries) slots.setFailing(slot, true)
  expect(retries.filter((slot) => slots.acquire(slot) === undefined)).toHaveLength(5)
  expect(slotsFor('greet', 10).filter((slot) => slots.acquire(slot) === undefined)).toHaveLength(3)
  expect([slots.admits('greet'), slots.admits('order'), slots.free]).toEqual([false, true, 2])
})
