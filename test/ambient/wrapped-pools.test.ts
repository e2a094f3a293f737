// @module-tag slow
import { once } from 'node:events'
import { promisify } from 'node:util'
import knex from 'knex'
import { CompiledQuery, type DatabaseConnection, Kysely, MysqlDialect, PostgresDialect, sql } from 'kysely'
import mariadb from 'mariadb'
import mysql2, { type PoolConnection } from 'mysql2'
import pg from 'pg'
import Cursor from 'pg-cursor'
import postgresJs from 'postgres'
import { DataTypes, Sequelize } from 'sequelize'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { describeEach, needsOf, testEach } from '../../lab/support/base/tags.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { AmbientWorld } from './ambient.support.ts'
import { testNoRawObjects } from './raw-objects.contract.ts'

let world: AmbientWorld
beforeAll(async () => {
  world = await AmbientWorld.start()
})
afterEach(() => world.clear())
afterAll(() => world?.close())

const BREAK = new Error('sold out')
const transaction = <T>(work: () => Promise<T>): Promise<T> => world.concordat.transaction(work)
const aborted = (work: () => Promise<unknown>) =>
  expect(transaction(() => work().then(() => Promise.reject(BREAK)))).rejects.toBe(BREAK)

testNoRawObjects(() => world)

test("P1: a stream's listeners and a cursor's callbacks work in the transaction", { tags: ['mariadb'] }, async () => {
  const [{ database }, other] = [world.pg(), world.second().database]
  const noted = (what: string, listen: (listener: () => void) => unknown) =>
    new Promise((resolve) => listen(() => resolve(other.query('INSERT INTO notes VALUES ($1)', [what]))))
  await aborted(async () => {
    const client = await database.pool.connect()
    await noted('row', (listener) => client.query(new pg.Query('SELECT 1')).on('row', listener))
    await noted('cursor', (listener) => client.query(new Cursor('SELECT 1')).read(2, listener))
    const unfinished = client.query(new Cursor('SELECT generate_series(1, 9)'))
    await unfinished.read(1)
    await noted('close', (listener) => unfinished.close(listener))
    const { pool } = world.callbacks().database
    await noted('result', (listener) => pool.query('SELECT 1').on('result', listener))
    await noted('data', (listener) => pool.query('SELECT 1').stream().on('data', listener))
  })
  expect(await world.notes('')).toEqual([])
})

test('a listener can be removed, and one that was added with once() is called once', () => {
  const { pool } = world.pg().database
  const [always, once, never] = [vi.fn(), vi.fn(), vi.fn()]
  const emitter = pool as NodeJS.EventEmitter
  emitter.on('tick', always).once('tick', once).once('tick', never).off('tick', never)
  expect(emitter.listeners('tick')).toEqual([always, once])
  for (const value of [1, 2]) emitter.emit('tick', value)
  expect([always.mock.calls, once.mock.calls, never.mock.calls]).toEqual([[[1], [2]], [[1]], []])
})

describeEach(['pg', 'mysql2'], (driver) => needsOf(driver))("Kysely's onCreateConnection over %s", (driver) => {
  const [set, show] =
    driver === 'pg'
      ? [
          (zone: string) => `SET timezone = '${zone}'`,
          "SELECT current_setting('timezone') AS zone, pg_backend_pid() AS id",
        ]
      : [(zone: string) => `SET time_zone = '${zone}'`, 'SELECT @@time_zone zone, connection_id() id']

  function open() {
    const onCreateConnection = vi.fn()
    const config = {
      onCreateConnection: async (connection: DatabaseConnection) => {
        onCreateConnection()
        await connection.executeQuery(CompiledQuery.raw('SELECT 1'))
        await connection.executeQuery(CompiledQuery.raw(set('+03:00')))
      },
    }
    const dialect =
      driver === 'pg'
        ? new PostgresDialect({ ...config, pool: world.pg().database.pool })
        : new MysqlDialect({ ...config, pool: world.callbacks().database.pool as never })
    const db = new Kysely({ dialect })
    const run = async (text: string) => (await sql.raw<{ zone: string; id: number }>(text).execute(db)).rows[0]!
    return { onCreateConnection, run }
  }

  test('runs again for each transaction, because a connection with a changed session is closed', async () => {
    const { onCreateConnection, run } = open()
    const seen = []
    for (let round = 0; round < 3; round++)
      seen.push(...(await transaction(async () => [await run(show), await run(show)])))
    expect(onCreateConnection).toHaveBeenCalledTimes(3)
    expect(seen).toMatchObject(Array(6).fill({ zone: '+03:00' }))
  })

  test('runs again after a rollback, which may have undone it', async () => {
    const { run } = open()
    await aborted(() => run(show))
    expect(await transaction(() => run(show))).toMatchObject({ zone: '+03:00' })
  })

  test("is no exception for the application's own SET: the next transaction has nothing of that", async () => {
    const { run } = open()
    await transaction(() => run(set('+05:00')))
    expect(await transaction(() => run(show))).toMatchObject({ zone: '+03:00' })
  })
})

test("Kysely's onCreateConnection is refused instead of overriding a SET LOCAL of the transaction in which it runs", async () => {
  const { database } = world.pg(1)
  const onCreateConnection = async (connection: DatabaseConnection) =>
    void (await connection.executeQuery(CompiledQuery.raw('SET search_path TO usual')))
  const db = new Kysely({ dialect: new PostgresDialect({ pool: database.pool, onCreateConnection }) })
  const path = async () => (await sql<{ search_path: string }>`SHOW search_path`.execute(db)).rows[0]?.search_path
  const overriding = transaction(async () => {
    await database.query('SET LOCAL search_path TO tenant')
    return Promise.all([path(), path(), path()])
  })
  await expect(overriding).rejects.toMatchObject({
    code: 'UNSAFE_CALL',
    message: expect.stringContaining('search_path'),
  })
  expect(await transaction(path)).toBe('usual')
})

test("a borrower's done() releases only its own loan, also when it is called twice", async () => {
  const { pool } = world.pg(1).database
  await transaction(async () => {
    const done = await new Promise<() => void>((resolve) => pool.connect((_error, _client, done) => resolve(done)))
    done()
    const client = await pool.connect()
    done()
    expect((await client.query('SELECT 1')).rowCount).toBe(1)
  })
})

test('a cursor that is closed before its turn is never opened', async () => {
  const { database } = world.pg(1)
  await transaction(async () => {
    const [client, other] = [await database.pool.connect(), await database.pool.connect()]
    await Promise.all([other.query('SELECT 1'), client.query(new Cursor('SELECT 1')).close()])
    await client.query('SELECT 1')
  })
})

test('P1: code of an ended transaction does not reach a later one through a connection that it released', async () => {
  const { pool } = world.pg(1).database
  const isLentAgain = Promise.withResolvers<void>()
  let late: Promise<unknown> | undefined
  const first = await transaction(async () => {
    const client = await pool.connect()
    client.release()
    late = isLentAgain.promise.then(() => {
      client.release()
      return client.query("INSERT INTO notes VALUES ('late')")
    })
    return client
  })
  await transaction(async () => {
    const client = await pool.connect()
    expect(client).toBe(first)
    isLentAgain.resolve()
    await expect(late).rejects.toMatchObject({ code: 'CONNECTION_RELEASED' })
    await client.query("INSERT INTO notes VALUES ('own')")
  })
  expect(await world.notes('')).toEqual(['own'])
})

test.each([
  ['released with an error', (client: pg.PoolClient) => client.release(true)],
  ['never released', () => {}],
])('a connection that was %s is not lent again', async (_, end) => {
  const { pool } = world.pg(1).database
  const first = await transaction(async () => {
    const client = await pool.connect()
    await client.query('SELECT 1')
    end(client)
    return client
  })
  expect(await transaction(async () => (await pool.connect()) === first)).toBe(false)
})

describe('a setting of a nested transaction', () => {
  const SHOW = `SELECT current_user::text AS role, current_setting('search_path') AS path, current_setting('timezone') AS zone,
    current_setting('app.tenant') AS tenant, current_setting('transaction_read_only') AS reads`
  beforeAll(() => world.admin.query('CREATE ROLE tenant'))

  test.each([
    ['SET LOCAL ROLE tenant; SET LOCAL search_path TO other'],
    ['set local session authorization tenant'],
    ["SET LOCAL TIME ZONE 'Asia/Tokyo'; SET LOCAL SCHEMA 'other'"],
    [`SET /* who */ LOCAL "app"."tenant" = 'b'`],
    ["DO $$ BEGIN PERFORM set_config('app.tenant', concat('b', ')', ','), TRUE); END $$"],
    ['SELECT pg_catalog.set_config($1::text, $2, $3)', ['role', 'tenant', true]],
    ['SET LOCAL transaction_read_only = on'],
  ])('ends with its COMMIT: %s', async (text: string, values?: unknown[]) => {
    const { database } = world.pg(1)
    await transaction(async () => {
      await database.query("SELECT set_config('app.tenant', $1, true)", ["a'\\"])
      const before = (await database.query(SHOW)).rows
      const client = await database.pool.connect()
      await client.query('BEGIN')
      await client.query(text, values)
      expect((await client.query(SHOW)).rows).not.toEqual(before)
      await client.query('COMMIT')
      expect((await database.query(SHOW)).rows).toEqual(before)
    })
  })

  test.each(["SELECT set_config('app.tenant', 'b', false)", "SET LOCAL app.tenant = 'c'; SET app.tenant = 'b'"])(
    'stays if it is one of the session: %s',
    async (text) => {
      const { sql } = world.js().database
      const tenant = await transaction(async () => {
        await sql.begin((sql) => sql.unsafe(text))
        return (await sql`SELECT current_setting('app.tenant') AS tenant`)[0]?.tenant
      })
      expect(tenant).toBe('b')
    },
  )

  test('ends also if its name is an identifier of postgres.js, and is refused if its name is computed', async () => {
    const { sql } = world.js().database
    await transaction(async () => {
      await sql.begin((sql) => sql`SET LOCAL ${sql('app.tenant')} = 'b'`)
      expect([...(await sql`SELECT current_setting('app.tenant') AS tenant`)]).toEqual([{ tenant: '' }])
    })
    const computing = transaction(() => sql.begin((sql) => sql`SELECT set_config('app.' || 'tenant', 'b', true)`))
    await expect(computing).rejects.toMatchObject({ code: 'UNSAFE_CALL', message: expect.stringContaining('computed') })
  })
})

describe('a ROLLBACK in a catch block does not hide', () => {
  const withRollback = async (client: Pick<pg.PoolClient, 'query'>, ...texts: string[]) => {
    try {
      for (const text of texts) await client.query(text)
    } catch (error) {
      await client.query('ROLLBACK')
      throw error
    }
  }

  test("a statement's error, in the branch's session or without a BEGIN", async () => {
    const { database } = world.pg()
    const enlisted = world.concordat.transaction(async (tx) => withRollback(await tx.enlist(database), 'SELECT 1 / 0'))
    await expect(enlisted).rejects.toMatchObject({ code: '22012' })
    const lent = transaction(async () => withRollback(await database.pool.connect(), 'SELECT 1 / 0'))
    await expect(lent).rejects.toMatchObject({ code: '22012' })
  })

  test('the error for which COMMIT fails', async () => {
    const { database } = world.pg()
    const lent = transaction(async () => {
      const client = await database.pool.connect()
      await client.query('BEGIN')
      await client.query('SELECT 1 / 0').catch(() => {})
      await withRollback(client, 'COMMIT')
    })
    await expect(lent).rejects.toMatchObject({ code: '22012' })
  })

  test('why BEGIN was refused', async () => {
    const { database } = world.pg()
    const lent = transaction(async () => withRollback(await database.pool.connect(), 'BEGIN READ ONLY'))
    await expect(lent).rejects.toThrow('BEGIN with a level')
    const enlisted = world.concordat.transaction(async (tx) => withRollback(await tx.enlist(database), 'BEGIN'))
    await expect(enlisted).rejects.toThrow('BEGIN is refused')
  })

  test('an error after which the transaction has ended', async () => {
    const { database } = world.pg()
    let client: pg.PoolClient | undefined
    await aborted(async () => {
      client = await database.pool.connect()
      await client.query('BEGIN')
    })
    expect(await client?.query('ROLLBACK')).toMatchObject({ command: 'ROLLBACK' })
  })
})

describe('mysql2', { tags: ['mariadb'] }, () => {
  afterEach(() => world.promises().pool.query('DELETE FROM notes'))

  test('P1: a stream and a query without a callback go through the pool into the branch', async () => {
    const { database } = world.callbacks()
    await aborted(async () => {
      expect(database.query('INSERT INTO notes VALUES (?)', ['one'], () => {}).sql).toContain('INSERT')
      database.query("INSERT INTO notes VALUES ('two')")
      expect(await database.query('SELECT what FROM notes ORDER BY what').stream().toArray()).toHaveLength(2)
    })
    expect(await world.notes('')).toEqual([])
  })

  test('P1: a failed Query object aborts the transaction, also if its callback ignores the error', async () => {
    const { database } = world.callbacks()
    const { createQuery } = mysql2 as unknown as { createQuery: (...args: unknown[]) => never }
    const run = world.concordat.transaction(async (tx) => {
      const connection = await tx.enlist(database)
      await connection.promise().query("INSERT INTO notes VALUES ('half')")
      await new Promise((done) => connection.query(createQuery('SELECT nonsense', [], done, {})).on('end', done))
    })
    await expect(run).rejects.toMatchObject({ cause: { code: 'ER_BAD_FIELD_ERROR' } })
  })

  test('a transaction may end right after a break out of a stream', async () => {
    const { pool } = world.callbacks().database
    await transaction(async () => {
      await pool.promise().query("INSERT INTO notes VALUES ('kept')")
      for await (const _ of pool.query('SELECT seq FROM seq_1_to_20000').stream()) break
    })
    expect(await world.notes('')).toEqual(['kept'])
  })

  test('a stream fails when its connection is lost', async () => {
    const { pool, database } = world.callbacks()
    const run = world.concordat.transaction(async (tx) => {
      const connection = await tx.enlist(database)
      const read = (text: string) => connection.query(text).stream().toArray()
      const reading = read('SELECT SLEEP(600)').catch(() => read('SELECT 1'))
      await Promise.all([
        outside(() => pool.promise().query(`KILL ${connection.threadId}`)),
        reading.catch(() => read('SELECT 2')),
      ])
    })
    await expect(run).rejects.toThrow('closed')
  })

  test('a prepared statement takes its turn, is closed after its calls, and is refused after the release', async () => {
    const { pool } = world.callbacks().database
    await transaction(async () => {
      const connection = (await (promisify(pool.getConnection)() as Promise<PoolConnection>)).promise()
      const insert = await connection.prepare('INSERT INTO notes VALUES (?)')
      const other = await connection.prepare('SELECT 1')
      await Promise.all([
        connection.query('DELETE FROM notes'),
        insert.execute(['a']),
        insert.execute(['b']),
        insert.close(),
      ])
      ;(connection as unknown as PoolConnection).release()
      await expect(other.execute([])).rejects.toThrow('was released')
    })
    expect(await world.notes('')).toEqual(['a', 'b'])
  })
})

testEach(['postgres', 'mysql'], (dialect) => (dialect === 'mysql' ? ['mariadb'] : []))(
  'Sequelize keeps its time zone, parsers and hooks in a branch, and findOrCreate commits in two phases (%s)',
  async (dialect) => {
    const url = dialect === 'postgres' ? world.firstUrl : world.eastUrl!.replace(/^\w+/, 'mysql')
    const afterConnect = vi.fn()
    const sequelize = new Sequelize(url, {
      logging: false,
      timezone: '+09:00',
      pool: { max: 1 },
      hooks: { afterConnect },
    })
    onTestFinished(() => sequelize.close())
    ;(dialect === 'postgres' ? postgres : mysql)(sequelize, { name: 'stays' })
    const Stay = sequelize.define(
      'Stay',
      { day: { type: DataTypes.DATEONLY, unique: true }, at: DataTypes.DATE },
      { timestamps: false },
    )
    await Stay.sync()
    const other = world.second().database
    const at = new Date('2026-01-01T20:00:00Z')
    const connections = afterConnect.mock.calls.length
    const book = async (day: string) => {
      await Stay.findOrCreate({ where: { day }, defaults: { at } })
      await other.query('INSERT INTO notes VALUES ($1)', [day])
      return Stay.findAll({ attributes: ['day', 'at'], raw: true })
    }
    await aborted(() => book('2026-01-02'))
    const inside = await transaction(() => book('2026-01-03'))
    expect(inside).toEqual([{ day: '2026-01-03', at }])
    expect(await Stay.findAll({ attributes: ['day', 'at'], raw: true })).toEqual(inside)
    await transaction(() =>
      Promise.all(['2026-02-01', '2026-02-02', '2026-02-01'].map((day) => Stay.findOrCreate({ where: { day } }))),
    )
    expect(afterConnect).toHaveBeenCalledTimes(connections)
    // A changed session is closed, and its place in the pool is free again.
    await transaction(() => sequelize.query(dialect === 'postgres' ? "SET work_mem = '1MB'" : 'SET @seat = 1'))
    expect(await Stay.count()).toBe(3)
    expect(afterConnect).toHaveBeenCalledTimes(connections + 1)
  },
)

test('P1: Sequelize stays in the transaction after it was reopened, and its transactions do not cross the border of one', async () => {
  const sequelize = new Sequelize(world.firstUrl, { logging: false })
  onTestFinished(() => sequelize.close())
  postgres(sequelize, { name: 'notes' })
  const note = (options = {}) => sequelize.query("INSERT INTO notes VALUES ('escaped')", options)
  // As Sequelize's manual does it for AWS Lambda.
  await sequelize.connectionManager.close()
  sequelize.connectionManager.initPools()
  Reflect.deleteProperty(sequelize.connectionManager, 'getConnection')
  await aborted(note)
  const around = sequelize.transaction((outer) => transaction(() => note({ transaction: outer })))
  await expect(around).rejects.toThrow('began outside')
  const within = transaction(() => sequelize.transaction((inner) => outside(() => note({ transaction: inner }))))
  await expect(within).rejects.toThrow('transaction: null')
  expect(await world.notes('')).toEqual([])
})

test('a pool of an unsupported kind is refused by name, with what to do', async () => {
  // None of them connects before its first use.
  const nowhere = { host: '127.0.0.1', port: Number(new URL(world.firstUrl).port) }
  const ofMariadb = mariadb.createPool({ ...nowhere, minimumIdle: 0 })
  onTestFinished(() => ofMariadb.end())
  const refusals: readonly (readonly [typeof postgres | typeof mysql, unknown, RegExp])[] = [
    [mysql, ofMariadb, /mysql2\.createPool.*got a pool of the package mariadb/],
    [mysql, mysql2.createPoolCluster(), /PoolCluster/],
    [mysql, new pg.Pool(nowhere), /got a pg Pool/],
    [mysql, new Sequelize({ ...nowhere, dialect: 'mariadb' }), /dialect "mariadb".*dialect: 'mysql'/],
    [postgres, new Sequelize({ ...nowhere, dialect: 'mysql' }), /dialect "mysql"/],
    [postgres, mysql2.createPool(nowhere), /got a mysql2 pool/],
    [postgres, new pg.Client(nowhere), /got a pg Client/],
    [postgres, knex({ client: 'pg' }), /Knex.*\.pool/],
    [postgres, new Kysely({ dialect: new PostgresDialect({ pool: new pg.Pool(nowhere) }) }), /Kysely/],
    [
      postgres,
      postgresJs({ ...nowhere, transform: { row: (row) => row, value: (value) => `<${value}>` } }),
      /transform\.value/,
    ],
    [postgres, Promise.resolve(), /promise.*await/],
    [postgres, 'postgres://ann:secret@db/shop', /^(?!.*secret).*string.*postgresFromUrl/],
    [postgres, undefined, /undefined/],
    [postgres, {}, /needs a pg Pool/],
  ]
  for (const [wrap, given, message] of refusals) {
    const refusal = expect.objectContaining({ code: 'DRIVER_MISSING', message: expect.stringMatching(message) })
    expect(() => (wrap as typeof mysql)(given as never, { name: 'shop' })).toThrow(refusal)
  }
})

testEach(['pg', 'callbacks', 'promises'] as const, (driver) => (driver === 'pg' ? [] : ['mariadb']))(
  'P10: a helper of a wrapped pool is refused if its `this` is the original pool, or it needs a private field (%s)',
  async (driver) => {
    const { pool, database } = world[driver]()
    const insert = async (target: object, what: string, method = 'query'): Promise<unknown> => {
      await new Promise(setImmediate)
      const send = Reflect.get(target, method).bind(target, `INSERT INTO notes VALUES ('${driver} helper ${what}')`, [])
      return driver === 'callbacks' ? promisify(send)() : send()
    }
    function Base(): object {
      return pool
    }
    // Adds its fields to the existing pool.
    class Helpers extends (Base as unknown as new () => object) {
      readonly #what = 'field'
      readonly arrow = () => insert(this, 'arrow')
      readonly bound = insert.bind(undefined, this, 'bound', driver === 'pg' ? 'query' : 'execute')
      readonly audit = () => outside(() => insert(this, 'audit'))
      field() {
        return insert(this, this.#what)
      }
      _underscore() {
        return insert(this, 'underscore')
      }
    }
    Object.setPrototypeOf(new Helpers(), Object.setPrototypeOf(Helpers.prototype, Object.getPrototypeOf(pool)))
    const helpers = database.pool as unknown as Helpers
    for (const helper of ['arrow', 'bound', 'field', '_underscore'] as const)
      await expect(transaction(async () => helpers[helper]())).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
    await aborted(helpers.audit)
    expect(await world.notes(`${driver} helper`)).toEqual([`${driver} helper audit`])
  },
)

testEach(['pg', 'callbacks'] as const, (driver) => (driver === 'pg' ? [] : ['mariadb']))(
  'P10: a helper that releases its raw connection does not give the branch to another request (%s)',
  async (driver) => {
    const { pool, database } = world[driver]()
    const query = (text: string): Promise<unknown> => {
      const send = Reflect.get(database.pool as object, 'query').bind(database.pool, text)
      return driver === 'pg' ? send() : promisify(send)()
    }
    const acquired = once(pool, 'acquire')
    await aborted(async () => {
      await query('SELECT 1')
      const [raw] = await acquired
      raw.release()
      if ('releaseConnection' in pool) pool.releaseConnection(raw)
      await outside(() => query(`INSERT INTO notes VALUES ('${driver} after release')`))
    })
    expect(await world.notes(`${driver} after release`)).toHaveLength(1)
  },
)

test('a full pool of mysql2 serves a waiting caller when a branch loses its connection', {
  tags: ['mariadb'],
}, async () => {
  const { pool, database } = world.callbacks()
  const take = () => outside(() => pool.promise().getConnection())
  await aborted(async () => {
    const [rows] = await database.pool.promise().query('SELECT CONNECTION_ID() AS id')
    const others = await Promise.all([take(), take(), take()])
    const waiting = take()
    await outside(() => others[0].query(`KILL ${(rows as { id: number }[])[0]!.id}`))
    for (const connection of [await waiting, ...others]) connection.release()
  })
})
