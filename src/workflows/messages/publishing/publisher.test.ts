import { expect, test, vi } from 'vitest'
import { settle, VirtualClock } from '../../../../lab/support/base/virtual-clock.ts'
import { Publishing } from '../../../../lab/support/messages/publishing.ts'
import { silentLogger } from '../../../base/index.ts'
import { BEAT_MS } from '../../sql-tables/index.ts'
import { OutboxTable } from '../storage/outbox-table.ts'
import { otherBranches } from './other-branches.ts'
import { Publisher } from './publisher.ts'

test('a start that ends after close() leaves no timer', async () => {
  const { clock, publisher } = new Publishing()
  await publisher.close()
  publisher.start()
  expect(clock.timers).toBe(0)
})

test('each close() waits for the batch, and no renewal takes the lease again afterwards', async () => {
  const publishing = new Publishing()
  const { clock, meta, publisher } = publishing
  const confirmed = Promise.withResolvers<void>()
  publishing.broker = () => confirmed.promise
  publishing.store({})
  publisher.start()
  await settle()
  const renewed = Promise.withResolvers<boolean>()
  meta.lease.mockReturnValueOnce(renewed.promise)
  await clock.advance(BEAT_MS)
  const closed = vi.fn()
  const closing = [publisher.close().then(closed), publisher.close().then(closed)]
  confirmed.resolve()
  await settle()
  expect([closed.mock.calls.length, meta.leave.mock.calls.length]).toEqual([0, 0])
  renewed.resolve(true)
  await Promise.all(closing)
  expect(meta.leave).toHaveBeenCalledOnce()
})

test('a statement without an answer stops the publisher for 30 s, and takes only one session of the pool', async () => {
  const clock = new VirtualClock()
  const late = Promise.withResolvers<object>()
  const empty = { rows: [], rowCount: 0 }
  const pool = { query: vi.fn(async (): Promise<object> => empty).mockReturnValueOnce(late.promise) }
  const branch = { query: vi.fn(async () => empty) }
  const concordat = { transaction: (_: object, work: (tx: object) => unknown) => work({ enlist: async () => branch }) }
  const table = new OutboxTable(concordat as never, { kind: 'postgres', pool } as never, 'outbox')
  const branches = otherBranches(concordat as never, [])
  const publisher = new Publisher({ table, publish: async () => {}, branches, clock, logger: silentLogger, id: 'one' })
  publisher.start()
  await clock.advance(29_000)
  expect(branch.query).not.toHaveBeenCalled()
  await clock.advance(2_000)
  expect(branch.query).toHaveBeenCalled()
  expect(pool.query).toHaveBeenCalledOnce()
  late.resolve(empty)
  await clock.advance(1_000)
  expect(pool.query.mock.calls.length).toBeGreaterThan(1)
  await publisher.close()
})
