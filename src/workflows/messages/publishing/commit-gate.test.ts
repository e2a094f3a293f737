import { expect, test, vi } from 'vitest'
import { Publishing, upTo } from '../../../../lab/support/messages/publishing.ts'

test('a message whose transaction has not committed everywhere holds back only later ones with its key', async () => {
  const outbox = new Publishing()
  outbox.uncommitted = async (txid) => (txid === 'slow' ? ['hotels'] : [])
  outbox.store(
    { key: 'ann' },
    { key: 'ann', txid: 'slow' },
    { key: 'ann' },
    { txid: 'slow' },
    { key: 'bob', txid: 'quick' },
    {},
  )
  await outbox.run(20_000)
  expect(outbox.accepted).toEqual([1, 5, 6])
  expect(outbox.warnings).toEqual([expect.stringContaining('until a transaction has committed in hotels')])
  outbox.uncommitted = async () => []
  await outbox.run(1_000)
  expect(outbox.accepted).toEqual([1, 5, 6, 2, 3, 4])
})

test.each([
  ['do not answer', () => new Promise<never>(() => {})],
  ['refuse', () => Promise.reject(new Error('no leader'))],
])('while the coordinators %s, messages of one database leave, also behind many others', async (_, uncommitted) => {
  const outbox = new Publishing()
  outbox.uncommitted = uncommitted
  outbox.store(...upTo(450).map((n) => ({ txid: `${n % 20}` })), {})
  await outbox.run(1_000)
  expect(outbox.accepted).toEqual([451])
})

test('a transaction that this process saw commit everywhere needs no coordinator', async () => {
  const outbox = new Publishing()
  outbox.uncommitted = () => new Promise(() => {})
  await outbox.run()
  outbox.publisher.complete('early')
  outbox.store({ txid: 'early' }, { txid: 'late' })
  await outbox.run(1_000)
  expect(outbox.accepted).toEqual([1])
  outbox.publisher.complete('late')
  await outbox.clock.advance(0)
  expect(outbox.accepted).toEqual([1, 2])
})

test('when a held message is deleted, its key leaves and the questions stop', async () => {
  const outbox = new Publishing()
  const uncommitted = vi.fn(async () => ['hotels'])
  outbox.uncommitted = uncommitted
  outbox.store({ key: 'ann', txid: 'slow' }, { key: 'ann' })
  await outbox.run(1_000)
  outbox.remove(1)
  await outbox.run(500)
  expect(outbox.accepted).toEqual([2])
  uncommitted.mockClear()
  await outbox.run(5_000)
  expect(uncommitted).not.toHaveBeenCalled()
})

test('after the table was emptied, a message is not released for the transaction that had its number before', async () => {
  const outbox = new Publishing()
  outbox.uncommitted = async () => ['hotels']
  outbox.store({ key: 'ann', txid: 'earlier' })
  await outbox.run(200)
  const [row] = outbox.rows
  outbox.rows = [{ ...row!, id: '2', key: 'bob', txid: 'slow', message: { ...row!.message, id: '2', key: 'bob' } }]
  outbox.publisher.complete('earlier')
  await outbox.run(5_000)
  expect(outbox.accepted).toEqual([])
  outbox.uncommitted = async () => []
  await outbox.run(2_000)
  expect(outbox.accepted).toEqual([2])
})
