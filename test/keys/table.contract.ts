import { expect, test } from 'vitest'
import { outside } from '../../src/databases/sql/index.ts'
import { failure } from '../support/fixtures.support.ts'
import { HOSTILE_SETTINGS } from '../tables/hostile-settings.support.ts'
import {
  booked,
  connect,
  type Database,
  type Driver,
  gate,
  isPostgres,
  MODES,
  type Servers,
  testSome,
} from './shop.support.ts'

const RESULT = { text: 'é€😀 \\n \' " ? :name $1 % \0 \ud800', empty: '', at: new Date(1), count: 2n }

async function migrate({ query }: Database, schema: string): Promise<void> {
  for (const statement of schema.split(';\n').filter(Boolean)) await query(statement)
}

/** Where the table is, who may use it, and what is deleted from it. */
export function testTable(servers: Servers, driver: Driver): void {
  test('without `create` the error has the statements, and `schema` serves a migration', async () => {
    const shop = await servers.shop(driver)
    const { concordat, flights, book } = await shop.replica('deciding', { create: false })
    const error = await failure<Error>(book({ key: 'a' }, 1))
    expect(error).toMatchObject({ code: 'KEY_TABLE_UNUSABLE', retryable: false })
    expect(error.message).toContain(concordat.keySchema(flights.resource))
    await migrate(shop.flights, concordat.schema)
    // A deploy may repeat the migration while calls run.
    const first = await book({ key: 'a' }, 1, () =>
      outside(() => migrate(shop.flights, concordat.keySchema(flights.resource))),
    )
    expect(await book({ key: 'a' }, 1)).toBe(first)

    await shop.flights.query('UPDATE concordat_key SET version = 2')
    expect(await failure(book({ key: 'a' }, 1))).toMatchObject({
      code: 'KEY_TABLE_UNUSABLE',
      message: expect.stringMatching(/version 2/),
    })
    await shop.flights.query('DROP TABLE concordat_key')
    expect(await failure(book({ key: 'a' }, 1))).toMatchObject({ code: 'KEY_TABLE_UNUSABLE' })
    expect(shop.runs).toBe(1)
  })

  test('`resolve()` of another process deletes expired keys, and waits for no running call', async () => {
    const shop = await servers.shop(driver)
    const { concordat, hotels, book } = await shop.replica('deciding')
    const kept = await book({ key: 'kept' }, 1)
    await book({ key: 'expired' }, 2)
    await concordat.transaction({ scope: 'test', key: 'expired', keyHome: hotels.resource }, () => {})
    const [{ hours } = {}] = await shop.flights.query(
      `SELECT round((min(expires_ms) - ${Date.now()}) / 3600000.0) AS hours FROM concordat_key`,
    )
    expect(Number(hours)).toBe(24)
    await concordat.close()

    const old = Array.from({ length: 600 }, (_, id) => `('${id}', 1, '${kept}', 0, ${id})`).join(', ')
    await shop.flights.query(`INSERT INTO concordat_key (id, version, txid, asked, expires_ms) VALUES ${old}`)
    for (const { query } of [shop.flights, shop.hotels])
      await query(`UPDATE concordat_key SET expires_ms = 1 WHERE txid <> '${kept}'`)
    const job = await shop.replica('deciding', { keys: {} })
    expect(await job.concordat.resolve()).toMatchObject({ deleted: 602 })

    const running = gate()
    const again = job.book({ key: 'expired' }, 2, running.pass)
    await running.reached
    await shop.flights.query(
      `INSERT INTO concordat_key (id, version, txid, asked, expires_ms) VALUES ('0', 1, '${kept}', 0, 1)`,
    )
    await job.concordat.resolve()
    running.open()
    await again
    expect([await job.book({ key: 'kept' }, 1), await shop.keys(), await shop.bookings()]).toEqual([
      kept,
      2,
      booked('deciding', 1, 2, 2),
    ])
  })

  testSome(driver, MODES)('a transaction whose result the table refuses is rolled back', async (mode) => {
    const shop = await servers.shop(driver)
    const { book } = await shop.replica(mode)
    await book({ key: 'a' }, 1)
    await shop.flights.query('DELETE FROM concordat_key')
    await shop.flights.query('ALTER TABLE concordat_key ADD CONSTRAINT no_result CHECK (result IS NULL)')
    expect(await failure(book({ key: 'b' }, 2))).toMatchObject({ code: 'TXN_ABORTED' })
    await book({}, 3)
    expect([await shop.keys(), await shop.bookings()]).toEqual([0, booked(mode, 1, 3)])
  })

  const own = driver === 'pg without internals' ? 'pg' : driver
  const settings = HOSTILE_SETTINGS.filter(({ drivers }) => drivers.includes(own))
  testSome(driver, settings)(
    'keys, results and their deletion do not depend on the settings of a session',
    async (setting) => {
      const shop = await servers.shop(driver)
      const decoy = await servers.place(driver)
      const usual = await shop.replica('deciding')
      await migrate(connect(driver, decoy, 'decoy'), usual.concordat.keySchema(usual.flights.resource))
      for (const mode of ['alone', 'deciding'] as const) {
        const { concordat, flights, hotels } = await shop.replica(mode, { pool: setting })
        const call = { scope: 'test', key: `${RESULT.text} ${mode}` }
        const first = await concordat.transaction(call, async () => {
          await flights.query('INSERT INTO bookings (id) VALUES (1)')
          if (mode !== 'alone') await hotels.book(1)
          if (setting.inTransaction !== undefined) await flights.query(setting.inTransaction(decoy.schema))
          return RESULT
        })
        const repeats = [concordat, usual.concordat].map((each) => each.transaction(call, () => 'again'))
        expect([first, ...(await Promise.all(repeats))], setting.name).toEqual([RESULT, RESULT, RESULT])
        await shop.flights.query('UPDATE concordat_key SET expires_ms = 1')
        await concordat.resolve()
        await expect.poll(() => shop.keys()).toBe(0)
      }
    },
  )

  if (!isPostgres(driver)) return

  testSome(driver, MODES)('a role that the callback sets needs no privilege on the table', async (mode) => {
    const shop = await servers.shop(driver)
    const role = `${shop.flightsPlace.schema}_tenant`
    await shop.flights.query(`CREATE ROLE ${role}`)
    const { flights, book } = await shop.replica(mode)
    for (const key of ['SET LOCAL ROLE', 'SET ROLE']) {
      const call = () => book({ key }, 1, () => flights.query(`${key} ${role}`))
      expect(await call()).toBe(await call())
    }
    expect(await shop.bookings()).toEqual(booked(mode, 1, 1))
  })
}
