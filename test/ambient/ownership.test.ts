// @module-tag slow
import { AsyncLocalStorage } from 'node:async_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import knex from 'knex'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { afterCommit, afterRollback } from '../../src/client/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { AmbientWorld } from './ambient.support.ts'

let world: AmbientWorld
beforeAll(async () => {
  world = await AmbientWorld.start()
})
afterAll(() => world?.close())

const BREAK = new Error('sold out')
const UNSAFE = { code: 'UNSAFE_CALL' }
const READ = 'SELECT what FROM notes'
const note = (what: string): string => `INSERT INTO notes VALUES ('${what}')`

interface Connection {
  query(sql: string): Promise<unknown>
  release(): unknown
}

interface Driver {
  /** A plain call. */
  query(sql: string): Promise<unknown>
  connect(): Promise<Connection>
  /** The ways in which libraries ask for the server's default level and mode. */
  readonly begins: readonly (readonly string[])[]
}

const POSTGRES_BEGINS = [
  ['BEGIN ISOLATION LEVEL READ COMMITTED'],
  ['start transaction isolation level read committed, read write'],
  ['BEGIN', 'SET TRANSACTION ISOLATION LEVEL READ COMMITTED'],
]

const DRIVERS: Record<string, () => Driver> = {
  pg() {
    const { pool } = world.pg().database
    return { query: (sql) => pool.query(sql), connect: () => pool.connect(), begins: POSTGRES_BEGINS }
  },
  'postgres.js'() {
    const { sql: pool } = world.js().database
    const connect = async (): Promise<Connection> => {
      const reserved = await pool.reserve()
      return { query: async (sql) => reserved.unsafe(sql), release: () => reserved.release() }
    }
    return { query: async (sql) => pool.unsafe(sql), connect, begins: POSTGRES_BEGINS }
  },
  mysql2() {
    const { pool } = world.promises().database
    const begins = [['SET TRANSACTION ISOLATION LEVEL REPEATABLE READ', 'START TRANSACTION READ WRITE']]
    return { query: (sql) => pool.query(sql), connect: () => pool.getConnection(), begins }
  },
}

describe.each(Object.keys(DRIVERS))('with %s', (name) => {
  let driver: Driver
  beforeAll(() => {
    driver = DRIVERS[name]!()
  })

  /** Runs `work` between BEGIN and `end`. */
  async function nested(end: string, work: (connection: Connection) => Promise<unknown>): Promise<void> {
    const connection = await driver.connect()
    await connection.query('BEGIN')
    await work(connection)
    await connection.query(end)
    connection.release()
  }

  test("P10: a transaction can't write through another one's nested transaction", async () => {
    const lent = Promise.withResolvers<Connection>()
    const second = lent.promise.then((connection) =>
      world.concordat.transaction(() => connection.query(note(`${name} foreign`)).catch(() => {})),
    )
    await world.concordat.transaction(() =>
      nested('COMMIT', (connection) => {
        lent.resolve(connection)
        return expect(second).rejects.toMatchObject(UNSAFE)
      }),
    )
    expect(await world.notes(`${name} foreign`)).toEqual([])
  })

  test("P10: outside() can't use the transaction's connection, and the transaction goes on", async () => {
    await world.concordat.transaction(async () => {
      const connection = await driver.connect()
      await expect(outside(() => connection.query(note(`${name} audit`)))).rejects.toMatchObject(UNSAFE)
      await connection.query(note(`${name} audited`))
      connection.release()
    })
    expect(await world.notes(`${name} audit`)).toEqual([`${name} audited`])
  })

  test('a plain read runs inside a nested transaction, and aborts only if it may have seen rows that are rolled back', async () => {
    const run = (end: string, first: string) =>
      world.concordat.transaction(() =>
        nested(end, (connection) => connection.query(first).then(() => driver.query(READ))),
      )
    await run('COMMIT', note(`${name} read`))
    await run('ROLLBACK', READ)
    await expect(run('ROLLBACK', note(`${name} read again`))).rejects.toThrow('rows that such code has read')
    expect(await world.notes(`${name} read`)).toEqual([`${name} read`])
  })

  test('a plain read beside a busy nested transaction waits for its rollback', async () => {
    await world.concordat.transaction(async () => {
      let read: Promise<unknown> | undefined
      await nested('ROLLBACK', async (connection) => {
        await connection.query(note(`${name} busy 1`))
        read = driver.query(READ)
        await connection.query(note(`${name} busy 2`))
      })
      expect(JSON.stringify(await read)).not.toContain('busy')
    })
  })

  test("BEGIN may ask for the server's default level and mode, and for no other", async () => {
    const run = (statements: readonly string[], id: string) =>
      world.concordat.transaction(async () => {
        const connection = await driver.connect()
        for (const sql of [...statements, note(`${name} level ${id}`), 'COMMIT']) await connection.query(sql)
        connection.release()
      })
    for (const [index, statements] of driver.begins.entries()) await run(statements, String(index))
    await expect(run(['START TRANSACTION READ ONLY'], 'refused')).rejects.toMatchObject({
      code: 'BRANCH_STATEMENT_REFUSED',
    })
    expect(await world.notes(`${name} level`)).toHaveLength(driver.begins.length)
  })

  test('a connection may be released after BEGIN if it has only read', async () => {
    const run = (sql: string, id: string) =>
      world.concordat.transaction(async () => {
        await driver.query(note(`${name} released ${id}`))
        const connection = await driver.connect()
        await connection.query('BEGIN')
        await connection.query(sql)
        connection.release()
      })
    await run(READ, 'reader')
    await expect(run(note(`${name} released row`), 'writer')).rejects.toThrow()
    expect(await world.notes(`${name} released`)).toEqual([`${name} released reader`])
  })

  test('P10: a forgotten call that throws at once aborts a transaction in one database', async () => {
    const credit = (): Promise<never> => Promise.reject(BREAK)
    const transfer = world.concordat.transaction(async () => {
      await driver.query(note(`${name} debit`))
      void credit()
    })
    await expect(transfer).rejects.toMatchObject({ reason: 'notAwaited', cause: BREAK })
    expect(await world.notes(`${name} debit`)).toEqual([])
  })

  test('the statement of a timer that outlives its transaction is refused, with a pointer to outside()', async () => {
    let late: Promise<unknown> | undefined
    const ended = Promise.withResolvers<void>()
    await world.concordat.transaction(() => {
      late = ended.promise.then(() => sleep(0)).then(() => driver.query(note(`${name} timer`)))
    })
    ended.resolve()
    await expect(late).rejects.toThrow('outside()')
  })
})

test('P10: a callback that returns unsent queries in an array or an object is refused', async () => {
  const { database } = world.pg()
  const insert = (what: string) => knex({ client: 'pg' })('notes').insert({ what })
  for (const result of [() => ['a', 'b'].map(insert), () => ({ rows: [[insert('c')]] })]) {
    const work = world.concordat.transaction(() => database.query(note('lazy')).then<unknown>(result))
    await expect(work).rejects.toMatchObject({ ...UNSAFE, message: expect.stringContaining('Promise.all()') })
  }
  expect(await world.notes('lazy')).toEqual([])
  const settled = [Promise.resolve(1), { rows: [] }]
  expect(await world.concordat.transaction(() => settled)).toBe(settled)
})

test('a hook runs in the async context of its registration, and outside the transaction', async () => {
  const { database } = world.pg()
  const tenant = new AsyncLocalStorage<string>()
  const hook = (kind: string) => () => database.query(note(`tenant ${kind} ${tenant.getStore()}`))
  await tenant.run('acme', async () => {
    await world.concordat.transaction(() => tenant.run('globex', () => afterCommit(hook('commit'))))
    const failing = world.concordat.transaction(() => {
      tenant.run('globex', () => afterRollback(hook('rollback')))
      throw BREAK
    })
    await expect(failing).rejects.toBe(BREAK)
  })
  expect(await world.notes('tenant')).toEqual(['tenant commit globex', 'tenant rollback globex'])
})

test('a misspelt name in isolation is refused, but not that of a database that the transaction does not use', async () => {
  const { database } = world.pg()
  world.js()
  const run = (name: string) =>
    world.concordat.transaction({ isolation: { [name]: 'serializable' } }, () => database.query(note(`name ${name}`)))
  await expect(run('flight')).rejects.toMatchObject({
    code: 'INVALID_OPTIONS',
    message: expect.stringContaining(`"flight"`),
  })
  await run('payments')
  expect(await world.notes('name')).toEqual(['name payments'])
})

test('a cursor of postgres.js waits for a nested transaction, whose rollback would close it', async () => {
  const { sql } = world.js().database
  await world.concordat.transaction(async () => {
    let reading: Promise<unknown[]> | undefined
    const ended = Promise.withResolvers<void>()
    const read = async (): Promise<unknown[]> => {
      const rows: unknown[] = []
      for await (const batch of sql`SELECT generate_series(1, 2)`.cursor(1))
        rows.push(await ended.promise.then(() => batch))
      return rows
    }
    const nested = sql.begin(async () => {
      reading = read()
      await sleep(50)
      throw BREAK
    })
    await expect(nested).rejects.toBe(BREAK)
    ended.resolve()
    expect(await reading).toHaveLength(2)
  })
})
