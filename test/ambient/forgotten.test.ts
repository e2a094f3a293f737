// @module-tag slow
import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import * as drizzle from '../../examples/orm/drizzle.ts'
import * as knex from '../../examples/orm/knex.ts'
import * as kysely from '../../examples/orm/kysely.ts'
import { AmbientWorld } from './ambient.support.ts'

let world: AmbientWorld
const unhandled: unknown[] = []
const note = (reason: unknown): void => {
  unhandled.push(reason)
}
beforeAll(async () => {
  world = await AmbientWorld.start()
  await world.createTable('bookings (id int PRIMARY KEY, who varchar(40))')
  process.on('unhandledRejection', note)
})
afterAll(() => {
  process.off('unhandledRejection', note)
  return world?.close()
})
afterEach(async () => {
  // What was forgotten comes to its end.
  await sleep(50)
  expect(unhandled.splice(0)).toEqual([])
})

const INSERT = "INSERT INTO notes VALUES ('forgotten')"
const BROKEN = 'INSERT INTO nowhere VALUES (1)'
const SLOW = 'SELECT pg_sleep(0.05)'

/** What a transaction comes to in which `work` is not awaited, but `other` is. */
const forgetting = (work: () => unknown, other?: () => Promise<unknown>): Promise<unknown> =>
  world.concordat.transaction(async () => {
    work()
    if (other === undefined) return
    await other().catch(() => {})
    // Node tells of rejections when a turn of the event loop ends.
    await setImmediate()
  })

const notAwaited = { code: 'TXN_ABORTED', reason: 'notAwaited', retryable: false }

describe('one forgotten await aborts the transaction, says so, and does nothing to the process', () => {
  test('a query, of which the message names the line', async () => {
    const { database: flights } = world.pg()
    const error = await forgetting(() => flights.query(INSERT)).catch((thrown: Error) => thrown)
    expect(error).toMatchObject({ ...notAwaited, participant: 'flights' })
    expect((error as Error).message).toMatch(/forgotten\.test\.ts:\d+/)
  })

  test('a query that fails while the callback goes on', async () => {
    const { database: flights } = world.pg()
    const error = await forgetting(
      () => flights.query(BROKEN),
      () => flights.query('SELECT 1'),
    ).catch((thrown: Error) => thrown)
    expect(error).toMatchObject({ ...notAwaited, cause: { code: '42P01' } })
  })

  test('a function of several queries, alone and in forEach', async () => {
    const { database: flights } = world.pg()
    const book = async (): Promise<void> => {
      await flights.query(SLOW)
      await flights.query(INSERT)
    }
    await expect(forgetting(book)).rejects.toMatchObject(notAwaited)
    await expect(forgetting(() => [1, 2].forEach(book))).rejects.toMatchObject(notAwaited)
  })

  test('a function that fails by itself after the transaction has ended', async () => {
    const { database: flights } = world.pg()
    const book = async (): Promise<void> => {
      await flights.query(SLOW)
      throw new Error('the seat is taken')
    }
    await expect(forgetting(book)).rejects.toMatchObject(notAwaited)
    await sleep(100)
  })

  test('a Promise.all that fails early', async () => {
    const { database: flights } = world.pg()
    const all = (): unknown => Promise.all([flights.query(BROKEN), flights.query(SLOW)])
    await expect(forgetting(all)).rejects.toMatchObject(notAwaited)
    await expect(forgetting(all, () => flights.query('SELECT 1'))).rejects.toMatchObject(notAwaited)
  })

  test('a nested transaction of the driver, and a query of an enlisted client', async () => {
    const { database: payments } = world.js()
    const { database: flights } = world.pg()
    await expect(forgetting(() => payments.sql.begin((sql) => sql.unsafe(SLOW)))).rejects.toMatchObject(notAwaited)
    const enlisted = world.concordat.transaction(async (tx) => {
      const client = await tx.enlist(flights)
      const book = async (): Promise<void> => {
        await client.query(SLOW)
        await client.query(INSERT)
      }
      void book()
    })
    await expect(enlisted).rejects.toMatchObject(notAwaited)
  })

  test('a writing query of postgres.js, which that driver never sends', async () => {
    const { database: payments } = world.js()
    const { sql } = payments
    await expect(forgetting(() => sql`INSERT INTO notes VALUES ('forgotten')`)).rejects.toMatchObject(notAwaited)
    // Parts of other queries are made in the same way.
    await world.concordat.transaction(async () => {
      const unused = sql`ORDER BY what`
      const part = sql`SELECT what FROM notes`
      await sql`INSERT INTO notes ${part} WHERE false`
      return [unused]
    })
  })

  test.each([
    ['Drizzle', drizzle.overPostgres],
    ['Knex', knex.overPostgres],
    ['Kysely', kysely.overPostgres],
  ])('what %s has begun', async (_name, over) => {
    const orm = await over(world.pg().pool)
    // Knex sends when a listener is there.
    await expect(forgetting(() => void orm.add(1, 'forgotten').then(() => {}))).rejects.toMatchObject(notAwaited)
    await sleep(50)
    await orm.close()
  })

  test('queries of mysql2, with promises and with a pool of callbacks', { tags: ['mariadb'] }, async () => {
    const { database: hotels } = world.promises()
    const { database: cars } = world.callbacks()
    await expect(forgetting(() => hotels.query(INSERT))).rejects.toMatchObject(notAwaited)
    await expect(
      forgetting(
        () => hotels.query(BROKEN),
        () => hotels.query('SELECT 1'),
      ),
    ).rejects.toMatchObject(notAwaited)
    await expect(forgetting(() => cars.pool.promise().query(INSERT))).rejects.toMatchObject(notAwaited)
  })

  test('a statement that starts after the commit is refused, and a warning names its place', async () => {
    const { database: flights } = world.pg()
    const warnings: Error[] = []
    const hear = (warning: Error): void => void warnings.push(warning)
    process.on('warning', hear)
    const late = async (): Promise<void> => {
      await sleep(30)
      await flights.query(INSERT)
    }
    await forgetting(late)
    await sleep(100)
    process.off('warning', hear)
    expect(warnings.map(({ name, message }) => `${name}: ${message}`)).toEqual([
      expect.stringMatching(/^ConcordatWarning: .*forgotten\.test\.ts:\d+.*TXN_ENDED/),
    ])
  })

  afterAll(async () => {
    expect(await world.notes('forgotten')).toEqual([])
  })
})

test('a rejection that is handled later was not forgotten', async () => {
  const { database: flights } = world.pg()
  await world.concordat.transaction(async () => {
    const failing = sleep(1).then(() => Promise.reject(new Error('handled late')))
    await sleep(30)
    await expect(failing).rejects.toThrow('handled late')
    await flights.query('SELECT 1')
  })
})

test("a rejection outside of transactions is Node's own business", async () => {
  void Promise.reject(new Error('not ours'))
  await sleep(20)
  expect(unhandled.splice(0)).toMatchObject([{ message: 'not ours' }])
})
