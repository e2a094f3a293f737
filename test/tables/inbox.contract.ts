import { defer, of } from 'rxjs'
import { describe, expect, onTestFinished, test } from 'vitest'
import { tagsOf } from '../../lab/support/base/tags.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { inbox } from '../../src/workflows/messages/index.ts'
import type { Driver, TableServers } from './servers.support.ts'

export function testInbox(servers: TableServers, driver: Driver): void {
  describe('the inbox', () => {
    const open = async () => {
      const pool = (await servers.schema(driver)).pool()
      const billing = inbox(servers.concordat, { database: pool.database, name: 'billing', create: true })
      const isNew = (id: string): Promise<boolean> => billing.once(id, () => {})
      await isNew('recent')
      const addOld = (id: string, consumer = 'billing'): Promise<unknown> =>
        pool.query(`INSERT INTO concordat_inbox VALUES ('${consumer}', '${id}', 1000)`)
      return { pool, billing, isNew, addOld }
    }

    test('tells apart ids that the database compares or stores alike', async () => {
      const { isNew } = await open()
      const ids = ['a', 'a ', 'a  ', 'b ', 'b', 'c\ud800', 'c\ud801', 'c\ufffd', 'c\ud800 ', 'd\ufffd', 'd\udfff']
      for (const expected of [true, false]) {
        for (const id of ids) expect([id, await isNew(id)]).toEqual([id, expected])
      }
    })

    test('does not record a message whose work is lazy', async () => {
      const { billing, isNew } = await open()
      for (const work of [() => defer(() => of(1)), function* () {}, async function* () {}])
        await expect(billing.once('lazy', work)).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
      expect(await isNew('lazy')).toBe(true)
    })

    test('recognizes such ids if an earlier release recorded them', async () => {
      const { isNew, addOld } = await open()
      await Promise.all([addOld('a '), addOld('c\ud800')])
      expect([await isNew('a '), await isNew('c\ud800'), await isNew('a')]).toEqual([false, false, true])
    })

    test('remembers an id after the older one that shares its row has expired', async () => {
      const { billing, isNew, addOld } = await open()
      await addOld('a')
      expect(await isNew('a ')).toBe(true)
      await billing.deleteBefore(new Date(2_000))
      expect(await isNew('a ')).toBe(false)
    })

    test('deletes many old ids of its own consumer while another message is being processed', async () => {
      const { pool, billing, isNew, addOld } = await open()
      const digits = `(${Array.from({ length: 10 }, (_, n) => `SELECT ${n} AS n`).join(' UNION ALL ')})`
      const from = `FROM ${digits} a, ${digits} b, ${digits} c, ${digits} d, (SELECT 0 AS n UNION ALL SELECT 1) e`
      const done = `CASE WHEN a.n = 0 THEN 1000 ELSE ${Date.now()} END`
      await pool.query(`INSERT INTO concordat_inbox SELECT 'billing', CONCAT(e.n, d.n, c.n, b.n, a.n), ${done} ${from}`)
      await addOld('00000', 'mail')
      // On InnoDB a scan would wait for this transaction, which waits for the scan.
      await billing.once('00005 in progress', async () => {
        expect(await outside(() => billing.deleteBefore(new Date(2_000)))).toBe(2_000)
      })
      const left = await pool.query('SELECT consumer FROM concordat_inbox WHERE done_ms = 1000')
      expect([...left]).toEqual([{ consumer: 'mail' }])
      expect([await isNew('19990'), await isNew('19991')]).toEqual([true, false])
    })

    test('deletes expired ids in the background', { tags: tagsOf(driver, driver === 'pg') }, async () => {
      const { pool, addOld } = await open()
      await addOld('old')
      const billing = inbox(servers.concordat, { database: pool.database, name: 'billing', keepMs: 3_600_000 })
      onTestFinished(() => billing.close())
      await billing.once('recent', () => {})
      await expect.poll(() => pool.query('SELECT id FROM concordat_inbox')).toEqual([{ id: 'recent' }])
    })
  })
}
