// @module-tag search
import { expect, test } from 'vitest'
import { amount, seeds } from '../../../../lab/support/base/extent.ts'
import { Publishing, upTo } from '../../../../lab/support/messages/publishing.ts'
import { Prng } from '../../../base/index.ts'
import type { WaitingMessage } from '../message.ts'

const rejecting = (isRejected: (message: WaitingMessage) => boolean) => (messages: readonly WaitingMessage[]) => {
  if (messages.some(isRejected)) throw new Error('rejected')
}
const down = rejecting(() => true)
const up = (): void => {}

test('a batch has at most 512 KiB, counted in bytes', async () => {
  const outbox = new Publishing()
  outbox.store(...upTo(12).map(() => ({ body: 'é'.repeat(50_000) })))
  await outbox.run()
  expect(outbox.batches.map(({ length }) => length)).toEqual([5, 5, 2])
})

test('batches shrink to what the broker accepts without a pause, and grow again', async () => {
  const outbox = new Publishing()
  outbox.broker = (messages) => messages.length > 10 && down(messages)
  outbox.store(...upTo(1_000).map(() => ({ key: 'ann' })))
  await outbox.run()
  expect(outbox.accepted).toEqual(upTo(1_000))
  expect(outbox.batches.length).toBeLessThan(200)
  expect(outbox.warnings).toHaveLength(1)
  outbox.broker = up
  outbox.store(...upTo(1_000).map(() => ({})))
  await outbox.run()
  expect(outbox.batches.at(-2)).toHaveLength(200)
})

test.each([1, 2, 500])('an outage costs few requests, and then %i messages leave in their order', async (count) => {
  const outbox = new Publishing()
  outbox.broker = down
  outbox.store(...upTo(count).map(() => ({})))
  await outbox.run(120_000)
  expect(outbox.batches.length).toBeLessThan(40)
  outbox.broker = up
  await outbox.run(31_000)
  expect(outbox.accepted).toEqual(upTo(count))
})

test('a message that the broker always rejects is named, and holds back only its key', async () => {
  const outbox = new Publishing()
  outbox.broker = rejecting(({ id }) => id === '3')
  outbox.store(...['ann', 'bob', 'ann', 'bob', 'ann', undefined].map((key) => ({ key })))
  await outbox.run(100_000)
  expect(outbox.accepted).toEqual([1, 2, 4, 6])
  expect(outbox.warnings.at(-1)).toMatch(/message 3 to orders; .*later messages with its key wait.*setAside\('3'\)/)
  outbox.store({ key: 'bob' })
  await outbox.run()
  expect(outbox.accepted.at(-1)).toBe(7)
  // Another process sets it aside.
  outbox.remove(3)
  await outbox.run(500)
  expect(outbox.accepted.at(-1)).toBe(5)
})

test('a backlog for a missing queue does not hold back other topics, and leaves when the queue exists', async () => {
  const outbox = new Publishing()
  outbox.broker = rejecting(({ topic }) => topic === 'missing')
  outbox.store(...upTo(300).map((n) => ({ topic: 'missing', key: `${n}` })), { key: '7' }, { key: 'ann' }, {})
  await outbox.run()
  expect(outbox.accepted).toEqual([302, 303])
  outbox.broker = up
  await outbox.run(31_000)
  expect(outbox.rows).toEqual([])
})

test('a process whose broker is down lets its lease run out, so that another one can try', async () => {
  const outbox = new Publishing()
  outbox.broker = down
  outbox.store({ key: 'ann' }, { key: 'ann' })
  await outbox.run(70_000)
  outbox.meta.lease.mockClear()
  await outbox.run(30_000)
  expect(outbox.meta.lease).toHaveBeenCalledOnce()
})

test.each(seeds(amount(10, 200)))(
  'each key keeps its order while the broker and transactions fail at random: seed %i',
  async (seed) => {
    const random = new Prng(seed)
    const outbox = new Publishing()
    const committed = new Set<string>()
    outbox.uncommitted = async (txid) => (random.below(4) === 0 && committed.add(txid) ? [] : ['hotels'])
    outbox.broker = rejecting(() => random.below(5) === 0)
    for (const n of upTo(60))
      outbox.store({ key: `${random.below(6)}`, topic: `${random.below(3)}`, ...(n % 3 === 0 && { txid: `${n}` }) })
    const stored = outbox.rows
    for (let seconds = 0; outbox.rows.length > 0 && seconds < 600; seconds++) await outbox.run(1_000)
    const byKey = Object.fromEntries(stored.map(({ number, key }) => [number, Number(key)]))
    const grouped = (numbers: readonly number[]): number[] => numbers.toSorted((a, b) => byKey[a]! - byKey[b]!)
    expect(grouped(outbox.accepted)).toEqual(grouped(upTo(60)))
    expect(committed.size).toBe(20)
  },
)

test('while the database refuses to delete a published message, it is not published again', async () => {
  const outbox = new Publishing()
  outbox.isReadOnly = true
  outbox.store({})
  await outbox.run(5_000)
  outbox.isReadOnly = false
  outbox.store({})
  await outbox.run(500)
  expect({ accepted: outbox.accepted, rows: outbox.rows }).toEqual({ accepted: [1, 2], rows: [] })
})
