// @module-tag search
// @module-tag slow
import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { Concordat } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { sqlDriverContract } from './sql-driver.contract.ts'

const servers = sqlDriverContract('pg')

const INSERT = 'INSERT INTO seats VALUES ($1, 0)'

class Subclass extends pg.Client {
  /** Its `this` is the raw client, so the query goes directly into the driver's queue. */
  readonly book = (id: number) => super.query(INSERT, [id])
}

async function open() {
  const shop = await servers.shop('pg')
  const pool = new pg.Pool({ connectionString: shop.url, max: 1, Client: Subclass })
  const database = postgres(pool, { name: 'shop' })
  const concordat = new Concordat({ decideIn: database })
  onTestFinished(() => concordat.close().then(() => pool.end()))
  return { shop, pool, database, concordat }
}

test("a subclass's super.query() is refused in the branch, and in code that outlives it", async () => {
  const { shop, database, concordat } = await open()
  const ended = Promise.withResolvers<void>()
  const direct = concordat.transaction(async (tx) => ((await tx.enlist(database)) as unknown as Subclass).book(3))
  await expect(direct).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
  const [late] = await concordat.transaction(async (tx) => {
    const client = (await tx.enlist(database)) as unknown as Subclass
    await client.query(INSERT, [1])
    return [ended.promise.then(() => client.book(2))]
  })
  ended.resolve()
  await expect(late).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
  expect(await shop.ids()).toEqual([1])
})

test('a configuration may be used again', async () => {
  const { shop, database, concordat } = await open()
  const config = { text: 'INSERT INTO seats SELECT max(id) + 1, 0 FROM seats' }
  await concordat.transaction(() => database.query(config).then(() => database.query(config)))
  expect(await shop.ids()).toEqual([1, 2])
})

test('a value that cannot be serialized aborts its transaction, and the pool goes on', async () => {
  const { shop, database, concordat } = await open()
  const broken = { toPostgres: () => expect.unreachable('no such seat') }
  await expect(concordat.transaction(() => database.query(INSERT, [broken]))).rejects.toThrow('no such seat')
  await concordat.transaction(() => database.query(INSERT, [1]))
  expect(await shop.ids()).toEqual([1])
})

test('work that an earlier user of the connection has abandoned does not commit', async () => {
  const { shop, pool, database, concordat } = await open()
  const client = await pool.connect()
  await client.query('BEGIN; INSERT INTO seats VALUES (1, 0)')
  client.release()
  await concordat.transaction(() => database.query(INSERT, [2]))
  expect(await shop.ids()).toEqual([2])
})
