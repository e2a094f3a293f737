// @module-tag slow
import { afterAll, beforeAll, expect, test } from 'vitest'
import { AmbientWorld } from './ambient.support.ts'

let world: AmbientWorld
beforeAll(async () => {
  world = await AmbientWorld.start({ mariadb: false })
})
afterAll(() => world?.close())

const BOTH = { flights: 'serializable', payments: 'serializable' } as const
const POSTGRES = "SELECT current_setting('transaction_isolation') AS level"
test('isolation holds in every database, or in those that are named, and not for the next transaction', async () => {
  const { database: flights } = world.pg(1)
  const { database: payments } = world.js()
  const levels = async (): Promise<unknown[]> => {
    const { rows } = await flights.query<{ level: string }>(POSTGRES)
    const [row] = await payments.sql.unsafe(POSTGRES)
    return [rows[0]?.level, row?.level]
  }
  const { concordat } = world
  expect(await concordat.transaction({ isolation: BOTH }, levels)).toEqual(['serializable', 'serializable'])
  const level = 'repeatable read'
  expect(await concordat.transaction({ isolation: level }, levels)).toEqual([level, level])
  expect(await concordat.transaction({ isolation: { payments: 'repeatable read' } }, levels)).toEqual([
    'read committed',
    'repeatable read',
  ])
  expect(await concordat.transaction(levels)).toEqual(['read committed', 'read committed'])
})

test("an ORM's own BEGIN may name the level that the transaction has; another one is refused, with the way to it", async () => {
  const { database: flights } = world.pg()
  const { database: payments } = world.js()
  const begin = async (): Promise<void> => {
    const client = await flights.pool.connect()
    await client.query('BEGIN ISOLATION LEVEL SERIALIZABLE')
    await client.query('SET TRANSACTION ISOLATION LEVEL SERIALIZABLE')
    await client.query('COMMIT')
    client.release()
    await payments.sql.begin('ISOLATION LEVEL SERIALIZABLE', (sql) => sql`SELECT 1`)
  }
  await world.concordat.transaction({ isolation: BOTH }, begin)
  await expect(world.concordat.transaction(begin)).rejects.toMatchObject({
    code: 'BRANCH_STATEMENT_REFUSED',
    message: expect.stringContaining("transaction({ isolation: 'serializable' }, …)"),
  })
})
