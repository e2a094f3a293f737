import { describe, expect, test } from 'vitest'
import { inbox, outbox } from '../../src/workflows/messages/index.ts'
import { sagas } from '../../src/workflows/saga/index.ts'
import { type Driver, isMysql, migrate, type TableServers, type TestPool } from './servers.support.ts'

/** How `send`, `once` and `begin` find their tables and their transaction. */
export function testFirstUse(servers: TableServers, driver: Driver): void {
  const declare = ({ database }: TestPool, create: boolean) => {
    const { concordat } = servers
    const events = outbox(concordat, { database, name: 'shop', table: 'concordat_outbox', create })
    const billing = inbox(concordat, { database, name: 'billing', create })
    const all = sagas(concordat, { name: 'test', database, create })
    const trip = all.define('trip', async () => {})
    const callAll = async (options?: { readonly transaction: object }): Promise<void> => {
      await events.send({ topic: 'trips', value: 1 }, options)
      await billing.once('1', () => {}, options)
      await trip.begin('1', {}, options)
    }
    return { events, billing, callAll, schema: events.schema + billing.schema + all.schema }
  }
  const rowsIn = (pool: TestPool): Promise<number[]> =>
    Promise.all(
      ['outbox', 'inbox', 'saga'].map(async (name) => (await pool.query(`SELECT 1 FROM concordat_${name}`)).length),
    )
  const switchTo = (schema: string): string =>
    isMysql(driver) ? `USE ${schema}` : `SET LOCAL search_path TO ${schema}`

  describe('the first call in a pool of one connection', () => {
    test('creates the tables', async () => {
      const pool = (await servers.schema(driver)).pool({ max: 1 })
      const { callAll } = declare(pool, true)
      await servers.concordat.transaction(() => pool.query('SELECT 1').then(() => callAll()))
      expect(await rowsIn(pool)).toEqual([1, 1, 1])
    })

    test("creates them for the driver's own transaction", async () => {
      const pool = (await servers.schema(driver)).pool({ max: 1 })
      const { callAll } = declare(pool, true)
      await pool.transaction((trx) => callAll({ transaction: trx }))
      expect(await rowsIn(pool)).toEqual([1, 1, 1])
    })

    test("finds the tables of a later migration in the pool's default schema, although the transaction has left it", async () => {
      const [home, tenant] = [await servers.schema(driver), await servers.schema(driver)]
      const [pool, tenants] = [home.pool({ max: 1 }), tenant.pool()]
      const { callAll, schema } = declare(pool, false)
      await servers.concordat.transaction(() => pool.query('SELECT 1'))
      await Promise.all([migrate(home.pool(), schema), migrate(tenants, schema)])
      await servers.concordat.transaction(() => pool.query(switchTo(tenant.name)).then(() => callAll()))
      expect(await rowsIn(home.pool())).toEqual([1, 1, 1])
      expect(await rowsIn(tenants)).toEqual([0, 0, 0])
    })

    test('reports missing tables', async () => {
      const pool = (await servers.schema(driver)).pool({ max: 1 })
      const { callAll } = declare(pool, false)
      const failed = servers.concordat.transaction(() => callAll())
      await expect(failed).rejects.toThrow(/the tables of the outbox can't be used/)
    })

    test('works if the outbox was declared inside the transaction', { tags: ['slow'] }, async () => {
      const { pool: open } = await servers.schema(driver)
      const [pool, admin] = [open({ max: 1 }), open()]
      await migrate(admin, declare(admin, false).schema)
      await pool.transaction((trx) => declare(pool, false).callAll({ transaction: trx }))
      expect(await rowsIn(pool)).toEqual([1, 1, 1])
    })
  })

  test('code that outlives its transaction is refused, and a call that is not awaited aborts the transaction', async () => {
    const pool = (await servers.schema(driver)).pool()
    const { billing } = declare(pool, true)
    const ended = Promise.withResolvers<void>()
    let late: Promise<unknown> | undefined
    await servers.concordat.transaction(() => {
      late = ended.promise.then(() => billing.once('late', () => {}))
    })
    ended.resolve()
    await expect(late).rejects.toMatchObject({ code: 'TXN_ENDED' })
    const forgotten = servers.concordat.transaction(() => void billing.once('forgotten', () => {}).catch(() => {}))
    await expect(forgotten).rejects.toThrow(/await/)
    expect(await pool.query('SELECT id FROM concordat_inbox')).toHaveLength(0)
  })

  test('a handle may come from another pool, but must be that of a transaction', async () => {
    const { pool: open } = await servers.schema(driver)
    const [pool, another] = [open(), open()]
    const { events, callAll } = declare(pool, true)
    await another.transaction((trx) => callAll({ transaction: trx }))
    const refusals = [
      [pool.raw, /a pool or an ORM itself/],
      [{}, /not a handle of a supported ORM or driver/],
      ['trx', /but it is trx/],
    ] as const
    for (const [transaction, message] of refusals) {
      await expect(events.send({ topic: 'trips', value: 2 }, { transaction } as never)).rejects.toThrow(message)
    }
    expect(await rowsIn(pool)).toEqual([1, 1, 1])
  })
}
