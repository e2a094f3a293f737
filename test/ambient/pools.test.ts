// @module-tag slow
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import type { Pool, PoolConnection } from 'mysql2'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { newIdentity } from '../../lab/contracts/resource.contract.ts'
import type { Transaction } from '../../src/client/index.ts'
import type { MysqlDatabase } from '../../src/databases/mysql/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { AmbientWorld } from './ambient.support.ts'

let world: AmbientWorld
beforeAll(async () => {
  world = await AmbientWorld.start()
})
afterAll(() => world?.close())

type Query = (text: string) => Promise<unknown>
const insert = (what: string): string => `INSERT INTO notes VALUES ('${what}')`

function gate(): { readonly opened: Promise<void>; readonly open: () => void } {
  let open = (): void => {}
  const opened = new Promise<void>((resolve) => {
    open = resolve
  })
  return { opened, open }
}

/** Forty at once, each of which writes in the databases in an order of its own. */
async function crowd(name: string, databases: readonly Query[], beside?: (name: string) => Promise<unknown>) {
  const runs = Array.from({ length: 40 }, (_, number) =>
    world.concordat.transaction(async () => {
      for (let step = 0; step < databases.length; step++) {
        await databases[(number + step) % databases.length]!(insert(`${name} ${number} ${step}`))
        // Long enough for all pools to fill.
        await sleep(5)
      }
      await beside?.(`beside ${name} ${number}`)
    }),
  )
  await Promise.all(runs)
  expect(await world.notes(`${name} `)).toHaveLength(40 * databases.length)
}

test('forty transactions over two pools of ten, half of them in the other order, are all committed', async () => {
  const first = world.pg(10).database
  const second = world.js().database
  await crowd('two', [(text) => first.query(text), (text) => second.sql.unsafe(text)])
})

test('so are those that go around three pools, also small ones', { tags: ['mariadb'] }, async () => {
  const first = world.pg(2).database
  const second = world.second().database
  const third = world.promises().database
  await crowd('three', [(text) => first.query(text), (text) => second.query(text), (text) => third.query(text)])
})

test('so are those that write an audit row outside of the transaction, while others use the pool without one', async () => {
  const { database } = world.pg(10)
  const second = world.second().database
  const plain = Promise.all(Array.from({ length: 40 }, () => database.query('SELECT pg_sleep(0.005)')))
  const audit = (what: string): Promise<unknown> => outside(() => database.query(insert(what)))
  await crowd('audited', [(text) => database.query(text), (text) => second.query(text)], audit)
  await plain
  expect(await world.notes('beside audited')).toHaveLength(40)
})

test('a transaction that wants a second session of a pool of one hears so at once', async () => {
  const { database } = world.pg(1)
  const nested = world.concordat.transaction(async () => {
    await database.query('SELECT 1')
    await outside(() => world.concordat.transaction(() => database.query('SELECT 1')))
  })
  await expect(nested).rejects.toMatchObject({
    code: 'RESOURCE_UNAVAILABLE',
    resource: 'flights',
    message: expect.stringContaining('held by transactions that wait for further sessions themselves'),
  })
})

test('a transaction whose time ends while it waits for a session says which pool is full', async () => {
  const { database } = world.pg(1)
  const [begun, heard] = [gate(), gate()]
  const holding = world.concordat.transaction(async () => {
    await database.query('SELECT 1')
    begun.open()
    await heard.opened
  })
  await begun.opened
  const waiting = world.concordat.transaction({ timeoutMs: 200 }, () => database.query('SELECT 1'))
  await expect(waiting).rejects.toMatchObject({
    reason: 'deadline',
    participant: 'flights',
    message: expect.stringContaining('a session of "flights" (transactions hold 1 of the 1 sessions in its pool)'),
  })
  heard.open()
  await holding
})

describe('a connection of mysql2', { tags: ['mariadb'] }, () => {
  const fail = new Error('changed my mind')
  const take = (pool: Pool) => promisify(pool.getConnection)() as Promise<PoolConnection>
  const dispose = (connection: object) => (connection as Disposable)[Symbol.dispose]()

  /** Each writes a note, and gives the connection back in a way that the driver offers besides `release()`. */
  const ways: Record<string, (database: MysqlDatabase<Pool>, tx: Transaction, what: string) => Promise<void>> = {
    'await using': async ({ pool }, _tx, what) => {
      await using connection = await pool.promise().getConnection()
      await connection.query(insert(what))
    },
    using: async ({ pool }, _tx, what) => {
      const connection = await take(pool)
      await connection.promise().query(insert(what))
      dispose(connection)
    },
    'using after enlist': async (database, tx, what) => {
      const connection = await tx.enlist(database)
      await connection.promise().query(insert(what))
      dispose(connection)
    },
    'pool.releaseConnection': async ({ pool }, _tx, what) => {
      const connection = await take(pool)
      await connection.promise().query(insert(what))
      pool.releaseConnection(connection)
    },
  }

  test.each(Object.keys(ways))('stays out of its pool until the branch ends, also with %s', async (way) => {
    const { database } = world.callbacks()
    const run = world.concordat.transaction(async (tx) => {
      await ways[way]!(database, tx, `${way}: inside`)
      await outside(() => database.pool.promise().query(insert(`${way}: stranger`)))
      throw fail
    })
    await expect(run).rejects.toBe(fail)
    expect(await world.notes(`${way}:`)).toEqual([`${way}: stranger`])
  })

  test('stays out of the original pool, even if a helper releases it there', async () => {
    const { pool, database } = world.callbacks()
    const run = world.concordat.transaction(async () => {
      pool.releaseConnection(await take(database.pool))
      await outside(() => database.pool.promise().query(insert('beside a helper')))
      throw fail
    })
    await expect(run).rejects.toBe(fail)
    expect(await world.notes('beside a helper')).toHaveLength(1)
  })

  test('calls back in its transaction', async () => {
    const [{ database }, flights] = [world.callbacks(), world.pg().database]
    const run = world.concordat.transaction(async (tx) => {
      const connection = await tx.enlist(database)
      await new Promise((resolve) => connection.query('SELECT 1', () => resolve(flights.query(insert('called back')))))
      throw fail
    })
    await expect(run).rejects.toBe(fail)
    expect(await world.notes('called back')).toEqual([])
  })

  test('that throws at a call is not busy afterwards, and its branch can only abort', async () => {
    const branch = await world.callbacks().database.begin(newIdentity())
    onTestFinished(() => branch.handOver())
    expect(() => branch.session.execute('SELECT ?', [undefined as never], () => {})).toThrow(TypeError)
    expect(branch.isBusy).toBe(false)
    expect(await branch.prepare()).toMatchObject({ kind: 'abort', cause: expect.any(TypeError) })
  })

  test('has the methods of every object', async () => {
    const { pool } = world.callbacks().database
    await world.concordat.transaction(async () => expect(String(await take(pool))).toBe('[object Object]'))
  })
})
