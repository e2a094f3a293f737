// @module-tag slow
// Connections to a participant that belong to no branch.
import { createRequire } from 'node:module'
import { inspect, promisify } from 'node:util'
import { sql as drizzleSql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import knex from 'knex'
import mysql2 from 'mysql2'
import promiseMysql from 'mysql2/promise'
import pg from 'pg'
import postgresJs from 'postgres'
import { Sequelize } from 'sequelize'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import type { Untyped } from '../../lab/programs/stacks/client.ts'
import { describeEach, testEach } from '../../lab/support/base/tags.ts'
import { withCauses } from '../../src/base/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { failure } from '../support/fixtures.support.ts'
import { AmbientWorld } from './ambient.support.ts'

let world: AmbientWorld
beforeAll(async () => {
  world = await AmbientWorld.start()
  world.pg()
  world.js()
  if (world.eastUrl !== undefined) world.promises()
})
afterAll(() => world?.close())

type Send = (text: string) => PromiseLike<unknown>

const BREAK = new Error('sold out')
const transaction = <T>(work: () => PromiseLike<T>): Promise<T> => world.concordat.transaction(async () => work())
const insert = (what: string): string => `INSERT INTO notes VALUES ('${what}')`
const needs = (name: string) => (/mysql|promises|callbacks/.test(name) ? ['mariadb' as const] : [])
const mysqlUrl = (): string => world.eastUrl!.replace(/^\w+/, 'mysql')

async function expectRefusal(work: Promise<unknown>): Promise<void> {
  const refusal = expect.objectContaining({ code: 'UNSAFE_CALL', message: expect.stringContaining('outside(') })
  expect([...withCauses(await failure(work))]).toContainEqual(refusal)
}

function closing<T>(made: T, close: (made: T) => unknown = (each: Untyped) => each.end()): T {
  onTestFinished(async () => void (await close(made)))
  return made
}

const over = (made: Untyped, method = 'query'): Send => made[method].bind(made)
const overCallbacks = (made: Untyped): Send => promisify(closing(made, (each) => each.promise().end()).query.bind(made))
const overKnex = (client: string, connection: string): Send =>
  over(
    closing(knex({ client, connection }), (db) => db.destroy()),
    'raw',
  )
const overSequelize = (url: string): Send => over(closing(new Sequelize(url, { logging: false }), (db) => db.close()))

/** A copy of the driver such as a library has in its own node_modules. */
function secondPg(): typeof pg {
  const require = createRequire(import.meta.url)
  const loaded = { ...require.cache }
  for (const path in loaded) if (/node_modules.pg(?:-pool)?[\\/]/.test(path)) delete require.cache[path]
  const copy = require('pg')
  Object.assign(require.cache, loaded)
  expect(copy.Client).not.toBe(pg.Client)
  return copy
}

const OTHERS: Record<string, () => Send | Promise<Send>> = {
  'the original pool of pg': () => over(world.pg().pool),
  'an earlier client of pg': async () => over(closing(await world.pg().pool.connect(), (client) => client.release())),
  'a client of pg, by another name of the host': async () => {
    const client = closing(new pg.Client(world.firstUrl.replace('127.0.0.1', 'localhost')))
    await client.connect()
    return over(client)
  },
  'a second copy of pg': () => over(closing(new (secondPg().Pool)({ connectionString: world.firstUrl }))),
  Drizzle: () => {
    const db = closing(drizzle(world.firstUrl), ({ $client }) => $client.end())
    return (text) => db.execute(drizzleSql.raw(text))
  },
  'Knex over pg': () => overKnex('pg', world.firstUrl),
  'Sequelize over pg': () => overSequelize(world.firstUrl),
  'the original postgres.js': () => over(world.js().pool, 'unsafe'),
  'a second postgres.js': () => over(closing(postgresJs(world.firstUrl)), 'unsafe'),
  'a session of postgres.js': async () =>
    over(
      closing(await closing(postgresJs(world.secondUrl)).reserve(), (session) => session.release()),
      'unsafe',
    ),
  'the original pool of mysql2': () => over(world.promises().pool, 'execute'),
  'a pool of mysql2': () => overCallbacks(mysql2.createPool(mysqlUrl())),
  'a connection of mysql2': () => overCallbacks(mysql2.createConnection(mysqlUrl())),
  'a stream of mysql2': () => {
    const pool = closing(mysql2.createPool(mysqlUrl()), (each) => each.promise().end())
    return (text) => pool.query(text).stream().toArray()
  },
  'a prepared statement of mysql2': async () => {
    const connection = closing(await promiseMysql.createConnection(mysqlUrl()))
    return async (text) => (await connection.prepare(text)).execute([])
  },
  'Knex over mysql2': () => overKnex('mysql2', mysqlUrl()),
  'Sequelize over mysql2': () => overSequelize(mysqlUrl()),
}

describeEach(Object.keys(OTHERS), needs)('%s', (name) => {
  test('P10: may read in a transaction, but writes only in outside()', async () => {
    const send = await OTHERS[name]!()
    await transaction(() => send('SELECT count(*) FROM notes'))
    await expectRefusal(transaction(() => send(insert(`${name}: refused`)).then(undefined, () => {})))
    await transaction(() => outside(() => send(insert(`${name}: outside`))))
    await send(insert(`${name}: plain`))
    expect(await world.notes(`${name}:`)).toEqual([`${name}: outside`, `${name}: plain`])
  })

  test('P10: may write in code that outlives a commit, but only read in code that outlives a failure', async () => {
    const send = await OTHERS[name]!()
    const late = async (fails: boolean, text: string): Promise<unknown> => {
      const ended = Promise.withResolvers<void>()
      let sending: Promise<unknown> | undefined
      await transaction(async () => {
        sending = ended.promise.then(() => send(text))
        if (fails) throw BREAK
      }).catch(() => {})
      ended.resolve()
      return sending
    }
    await late(true, 'SELECT 1')
    await expectRefusal(late(true, insert(`${name} late: failed`)))
    await late(false, insert(`${name} late: committed`))
    expect(await world.notes(`${name} late`)).toEqual([`${name} late: committed`])
  })
})

test('P10: a transaction or a file of a second postgres.js is refused', async () => {
  const sql = closing(postgresJs(world.secondUrl, { max: 1 }))
  await expectRefusal(transaction(() => sql.begin((own) => own.unsafe(insert('second: begin')))))
  await expectRefusal(transaction(() => sql.file(world.file(insert('second: file')))))
  expect([...(await sql`SELECT what FROM notes WHERE what LIKE 'second:%'`)]).toEqual([])
})

testEach(['pg', 'mysql2'], needs)(
  'a database is protected before its pool has connected, and no other is (%s)',
  async (driver) => {
    const isPg = driver === 'pg'
    const url = (database: string): string => new URL(`/${database}`, isPg ? world.firstUrl : mysqlUrl()).href
    const open = (database: string): Untyped =>
      closing<object>(isPg ? new pg.Pool({ connectionString: url(database) }) : promiseMysql.createPool(url(database)))
    const admin: Untyped = isPg ? world.admin : world.promises().pool
    for (const database of ['unused', 'modelled', 'logs']) await admin.query(`CREATE DATABASE ${database}`)
    const wrap: Untyped = isPg ? postgres : mysql
    wrap(open('unused'), { name: 'unused' })
    wrap(
      closing(new Sequelize(url('modelled')), (db) => db.close()),
      { name: 'modelled' },
    )
    const create = (database: string) => transaction(() => open(database).query('CREATE TABLE t (id int)'))
    for (const database of ['unused', 'modelled']) await expectRefusal(create(database))
    await create('logs')
  },
)

describeEach(['pg', 'mysql2'], needs)('in another pool of %s', (driver) => {
  function open(): { readonly pool: Untyped; readonly take: () => Promise<Untyped> } {
    if (driver === 'pg') {
      const pool = closing(new pg.Pool({ connectionString: world.firstUrl, max: 1 }))
      return { pool, take: () => pool.connect() }
    }
    const pool = closing(mysql2.createPool({ uri: mysqlUrl(), connectionLimit: 1 }), (each) => each.promise().end())
    return { pool, take: promisify(pool.getConnection.bind(pool)) }
  }
  /** Writes in the callback of a read. */
  const chain = (pool: Untyped, what: string): Promise<unknown> =>
    new Promise((resolve) => pool.query('SELECT 1', () => pool.query(insert(what), resolve)))

  test('a request is not refused because a transaction has opened or freed its connection', async () => {
    const { pool, take } = open()
    const [taken, waits] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const innocent = taken.promise.then(() => {
      waits.resolve()
      return Promise.all([
        promisify(pool.query.bind(pool))(insert(`${driver} innocent 1`)),
        chain(pool, `${driver} innocent 2`),
      ])
    })
    await transaction(async () => {
      const connection = await take()
      taken.resolve()
      await waits.promise
      connection.release()
      await innocent
    })
    expect(await world.notes(`${driver} innocent`)).toHaveLength(2)
  })

  test('P10: a write is refused although other code has opened and freed its connection', async () => {
    const { pool, take } = open()
    const [connection, waits] = [await take(), Promise.withResolvers<void>()]
    void waits.promise.then(() => connection.release())
    const writing = transaction(() => {
      waits.resolve()
      return promisify(pool.query.bind(pool))(insert(`${driver} missed 1`))
    })
    await expectRefusal(writing)
    await expectRefusal(transaction(() => chain(pool, `${driver} missed 2`)))
    expect(await world.notes(`${driver} missed`)).toEqual([])
  })
})

test('a lazy query of postgres.js that was made in outside() may be awaited later', async () => {
  const { sql } = world.js().database
  await transaction(async () => (await outside(() => ({ query: sql.unsafe(insert('lazy')) }))).query)
  expect(await world.notes('lazy')).toEqual(['lazy'])
})

testEach(['pg', 'js', 'callbacks', 'promises'] as const, needs)(
  'a wrapper passes for its original (%s)',
  async (driver) => {
    const { pool, database } = world[driver]() as Untyped
    const expectAlike = (wrapper: Untyped, original: Untyped): void => {
      expect(Object.keys({ ...wrapper }).toSorted()).toEqual(Object.keys(original).toSorted())
      for (const key in original) expect(key in wrapper).toBe(true)
      expect(wrapper).toBeInstanceOf(original.constructor)
      if (driver !== 'js') expect(inspect(wrapper, { depth: -1 })).toContain(original.constructor.name)
    }
    expectAlike(database.pool, pool)
    if (driver === 'js') return
    const take = (from: Untyped): Promise<Untyped> =>
      driver === 'pg'
        ? from.connect()
        : driver === 'promises'
          ? from.getConnection()
          : promisify(from.getConnection).call(from)
    const original = await take(pool)
    original.release()
    await world.concordat.transaction(async (tx) => {
      for (const wrapper of [await take(database.pool), await tx.enlist(database)]) expectAlike(wrapper, original)
    })
  },
)

test('P10: the copy of a wrapped promise pool works in the transaction', { tags: ['mariadb'] }, async () => {
  const { pool } = { ...world.promises().database.pool }
  const copying = transaction(() =>
    pool
      .promise()
      .query(insert('copied'))
      .then(() => Promise.reject(BREAK)),
  )
  await expect(copying).rejects.toBe(BREAK)
  expect(await world.notes('copied')).toEqual([])
})

test('a call that waits for the pool which its own transaction fills fails with advice, and is never sent', {
  tags: ['mariadb'],
}, async () => {
  const name = { name: 'small' }
  const ofPg = () => postgres(closing(new pg.Pool({ connectionString: world.firstUrl, max: 1 })), name)
  const ofJs = () => postgres(closing(postgresJs(world.secondUrl, { max: 1 })), name)
  const ofMysql = () => mysql(closing(promiseMysql.createPool({ uri: mysqlUrl(), connectionLimit: 1 })), name)
  const ofSequelize = () => {
    const sequelize = closing(new Sequelize(world.firstUrl, { logging: false, pool: { max: 1 } }), (db) => db.close())
    postgres(sequelize, name)
    return sequelize
  }
  const [lending, beginning, reserving] = [ofPg(), ofJs(), ofJs()]
  const ways: Send[] = [
    over(ofPg()),
    over(ofJs().sql, 'unsafe'),
    over(ofMysql()),
    over(ofSequelize()),
    (text) => lending.pool.connect().then((client) => client.query(text).finally(() => client.release())),
    (text) => beginning.sql.begin((sql) => sql.unsafe(text)),
    (text) => reserving.sql.reserve().then((sql) => sql.unsafe(text).finally(() => sql.release())),
  ]
  const { pool, database } = world.pg(1)
  const errors = await Promise.all([
    ...ways.map((send, index) =>
      failure(transaction(() => send('SELECT 1').then(() => outside(() => send(insert(`stuck ${index}`)))))),
    ),
    failure(transaction(() => database.query('SELECT 1').then(() => pool.query('SELECT 1')))),
  ])
  for (const error of errors)
    expect(error).toMatchObject({ code: 'RESOURCE_UNAVAILABLE', message: expect.stringContaining('afterCommit()') })
  for (const send of ways) await send('SELECT 1')
  expect(await world.notes('stuck')).toEqual([])
})

test('of two transactions that fill a pool and wait for it in outside(), one commits', async () => {
  const { database } = world.pg(2)
  const both = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const order = ({ resolve }: (typeof both)[number]) =>
    transaction(async () => {
      await database.query('SELECT 1')
      resolve()
      await Promise.all(both.map(({ promise }) => promise))
      await outside(() => database.query('SELECT 1'))
    })
  const ends = await Promise.allSettled(both.map(order))
  expect(ends.map(({ status }) => status).toSorted()).toEqual(['fulfilled', 'rejected'])
})
