// @module-tag slow
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import { outside } from '../../src/databases/sql/index.ts'
import { AmbientWorld } from './ambient.support.ts'

type RawSql = ReturnType<AmbientWorld['js']>['pool']

let world: AmbientWorld
const warnings: string[] = []
const hear = ({ name, message }: Error): void => void warnings.push(`${name}: ${message}`)
beforeAll(async () => {
  world = await AmbientWorld.start()
  process.on('warning', hear)
})
afterAll(() => {
  process.off('warning', hear)
  return world?.close()
})
beforeEach(() => void warnings.splice(0))

/** Node tells of warnings a little later. */
const heard = async (): Promise<readonly string[]> => {
  await new Promise(setImmediate)
  return warnings
}
const naming = (resource: string): unknown =>
  expect.stringMatching(new RegExp(`^ConcordatWarning: .*"${resource}".*raw-pools\\.test\\.ts:\\d+`))

test('the pool itself, used in a transaction, is warned of once for each line', async () => {
  const { database: flights, pool } = world.pg()
  for (const number of [1, 2]) {
    await world.concordat.transaction(async () => {
      await flights.query('SELECT 1')
      await pool.query(`INSERT INTO notes VALUES ('raw ${number}')`)
    })
  }
  expect(await heard()).toEqual([naming('flights')])
  await world.concordat.transaction(async () => {
    const client = await pool.connect()
    await client.query('SELECT 1')
    client.release()
  })
  expect(await heard()).toEqual([naming('flights'), naming('flights')])
  // It is the application's own, and does what it always did.
  expect(await world.notes('raw')).toEqual(['raw 1', 'raw 2'])
  expect(pool.idleCount).toBe(pool.totalCount)
})

test('also with postgres.js', async () => {
  const { database: payments, pool } = world.js()
  await world.concordat.transaction(async () => {
    await payments.sql`SELECT 1`
    await pool`SELECT 1`
  })
  // Version 4 does not note where a tag was called.
  const ofTag = 'batch' in pool ? expect.stringContaining('"payments" was used directly') : naming('payments')
  expect(await heard()).toEqual([ofTag])
  await world.concordat.transaction(async () => {
    await pool.begin((sql) => sql`SELECT 1`)
    const session = await pool.reserve()
    await session`SELECT 1`
    session.release()
    await pool.file(world.file('SELECT 1'))
  })
  expect(await heard()).toEqual([ofTag, ...Array.from({ length: 3 }, () => naming('payments'))])
})

test('also with mysql2, with promises and with callbacks', { tags: ['mariadb'] }, async () => {
  const hotels = world.promises()
  const cars = world.callbacks()
  await world.concordat.transaction(async () => {
    await hotels.pool.query('SELECT 1')
    const connection = await hotels.pool.getConnection()
    connection.release()
    await new Promise((resolve) => cars.pool.query('SELECT 1', resolve))
  })
  expect(await heard()).toEqual([naming('hotels'), naming('hotels'), naming('cars')])
})

test('there is no warning outside of transactions, in outside(), and for the database itself', async () => {
  const { database: flights, pool } = world.pg()
  await pool.query('SELECT 1')
  await world.concordat.transaction(async (tx) => {
    await flights.query('SELECT 1')
    await outside(() => pool.query('SELECT 1'))
    await (await tx.enlist(flights)).query('SELECT 1')
  })
  expect(await heard()).toEqual([])
})

test('nor for a lazy query of postgres.js that was made in outside() and is awaited later', async () => {
  const { database: payments } = world.js()
  await world.concordat.transaction(async () => {
    const lazy = await outside(() => ({ query: payments.sql`SELECT 1`, text: payments.sql.unsafe('SELECT 1') }))
    await lazy.query
    await lazy.text
  })
  expect(await heard()).toEqual([])
})

test('a query of the pool itself that waits for a lock of the transaction around it ends that at once, and is named', async () => {
  const { database: flights, pool } = world.pg()
  await flights.query("INSERT INTO notes VALUES ('locked')")
  const update = "UPDATE notes SET what = 'locked twice' WHERE what LIKE 'locked%'"
  const error = await world.concordat
    .transaction(async () => {
      await flights.query(update)
      await pool.query(update)
    })
    .catch((thrown: unknown) => thrown)
  expect(error).toMatchObject({ reason: 'deadlock', participant: 'flights', retryable: false })
  expect((error as Error).message).toMatch(/raw-pools\.test\.ts:\d+/)
})

test.each<[string, (sql: RawSql, update: string) => Promise<unknown>]>([
  ['a query', (sql, update) => sql.unsafe(update)],
  ['a transaction', (sql, update) => sql.begin((own) => own.unsafe(update))],
  ['a savepoint', (sql, update) => sql.begin((own) => own.savepoint((inner) => inner.unsafe(update)))],
  ['a reserved session', (sql, update) => sql.reserve().then((own) => own.unsafe(update).finally(() => own.release()))],
  ['a file', (sql, update) => sql.file(world.file(update))],
])('the same over postgres.js, with %s', async (what, wait) => {
  const { database: payments, pool } = world.js()
  const update = `UPDATE notes SET what = '${what} twice' WHERE what LIKE '${what}%'`
  await payments.sql`INSERT INTO notes VALUES (${what})`
  const hanging = world.concordat.transaction({ timeoutMs: 20_000 }, async () => {
    await payments.sql.unsafe(update)
    await wait(pool, update)
  })
  await expect(hanging).rejects.toMatchObject({ reason: 'deadlock', participant: 'payments' })
})

test('a call of the pool itself that waits for a session, while such transactions hold all of them, ends one of them', async () => {
  const { database: flights, pool } = world.pg(2)
  const work = () =>
    world.concordat.transaction({ timeoutMs: 20_000 }, async () => {
      await flights.query('SELECT 1')
      await pool.query('SELECT 2')
    })
  const ends = await Promise.allSettled([work(), work()])
  const refused = ends.flatMap((end) => (end.status === 'rejected' ? [end.reason] : []))
  expect(refused).toEqual([expect.objectContaining({ reason: 'deadlock', participant: 'flights' })])
  expect(refused[0].message).toMatch(/raw-pools\.test\.ts:\d+.* for a session/)
})

test('the same in MariaDB', { tags: ['mariadb'] }, async () => {
  const { database: hotels, pool } = world.promises()
  await hotels.query("INSERT INTO notes VALUES ('barred')")
  const update = "UPDATE notes SET what = 'barred twice' WHERE what LIKE 'barred%'"
  const hanging = world.concordat.transaction(async () => {
    await hotels.query(update)
    await pool.query(update)
  })
  await expect(hanging).rejects.toMatchObject({ reason: 'deadlock', participant: 'hotels' })
})
