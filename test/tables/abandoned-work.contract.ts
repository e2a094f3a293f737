import { expect, onTestFinished, test } from 'vitest'
import { outside } from '../../src/databases/sql/index.ts'
import { inbox, outbox } from '../../src/workflows/messages/index.ts'
import { sagas } from '../../src/workflows/saga/index.ts'
import { type Driver, isMysql, type TableServers } from './servers.support.ts'

interface Session {
  query?(sql: string): Promise<unknown>
  unsafe?(sql: string): Promise<unknown>
  release(): void
}

/** A request writes, and releases the pool's only session without COMMIT or ROLLBACK. */
export function testAbandonedWork(servers: TableServers, driver: Driver): void {
  const starts = ['BEGIN', ...(isMysql(driver) ? ['SET autocommit = 0', 'a default of autocommit = 0'] : [])]
  test.each(starts)('P10: work that was abandoned after %s is neither committed nor joined', async (start) => {
    const schema = await servers.schema(driver)
    const isDefault = start.startsWith('a default')
    const observer = schema.pool()
    const { database, raw } = schema.pool({ max: 1, ...(isDefault && { onConnect: 'SET autocommit = 0' }) })
    await observer.query('CREATE TABLE notes (id int)')
    const abandon = async (): Promise<void> => {
      const pool = raw as Partial<Record<'connect' | 'getConnection' | 'reserve', () => Promise<Session>>>
      const session = await (pool.reserve ?? pool.getConnection ?? pool.connect)!.call(pool)
      for (const sql of [...(isDefault ? [] : [start]), 'INSERT INTO notes VALUES (1)'])
        await (session.unsafe?.(sql) ?? session.query?.(sql))
      session.release()
    }
    const count = async (table: string): Promise<number> => (await observer.query(`SELECT 1 FROM ${table}`)).length

    await abandon()
    const events = outbox(servers.concordat, { database, name: 'shop', table: 'concordat_outbox', create: true })
    const billing = inbox(servers.concordat, { database, name: 'billing', create: true })
    const trips = sagas(servers.concordat, { name: 'test', database, create: true })
    onTestFinished(() => trips.close().then(() => events.close()))
    const trip = trips.define('trip', (_saga, _input: number) => {})
    const calls: readonly (() => Promise<unknown>)[] = [
      () => events.list(),
      () => outside(() => events.send({ topic: 'orders', value: 1 })),
      () => events.list(),
      () => billing.once('1', () => {}),
      () => expect(trip.run('1', 1, { waitMs: 0 })).rejects.toMatchObject({ code: 'SAGA_PENDING' }),
    ]
    for (const call of calls) await call().then(abandon)
    const tables = ['notes', 'concordat_outbox', 'concordat_inbox', 'concordat_saga']
    expect(await Promise.all(tables.map(count))).toEqual([0, 1, 1, 1])
  })
}
