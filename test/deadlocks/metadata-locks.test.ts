// @module-tag slow
// @module-tag mysql
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import mysql2 from 'mysql2/promise'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { Concordat } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { type Database, startDatabase } from '../isolation/database.support.ts'
import { until } from '../support/waiting.support.ts'

const READ = 'SELECT * FROM t'
const WRITE = 'UPDATE t SET n = n + 1'
const ALTER = "ALTER TABLE t COMMENT 'migrated'"
const GET_LOCK = "SELECT GET_LOCK('t', -1)"

const servers = new LocalServers()
let flights: Database
let hotels: Database

beforeAll(async () => {
  flights = await startDatabase(servers, 'PostgreSQL', { name: 'flights' })
  hotels = await startDatabase(servers, 'MySQL', { name: 'hotels' }, { innodb_lock_wait_timeout: '600' })
  for (const { direct } of [flights, hotels]) {
    await direct('CREATE TABLE t (n int)')
    await direct('INSERT INTO t VALUES (0)')
  }
  await hotels.direct('CREATE TABLE u AS SELECT 0 AS n')
})
afterAll(async () => {
  await Promise.all([flights?.close(), hotels?.close()])
  await servers.close()
})

/** Opens a session of another program. */
async function holder(...statements: readonly string[]): Promise<{ id: string; session: mysql2.Connection }> {
  const session = await mysql2.createConnection(hotels.server.url())
  session.on('error', () => {})
  const id = String(session.threadId)
  onTestFinished(async () => {
    await hotels.direct(`KILL ${id}`)
    await until('the session has ended', async () => (await stateOf(id)) === undefined)
  })
  for (const sql of statements) await session.query(sql)
  return { id, session }
}

/** Resolves with the id of a new session when `sql` waits in it for a metadata lock. */
async function waiter(sql: string): Promise<string> {
  const { id, session } = await holder()
  session.query(sql).catch(() => {})
  await until('the statement waits', async () => /Waiting for .* lock|User lock/.test(String(await stateOf(id))))
  return id
}

async function stateOf(id: string): Promise<unknown> {
  return (await hotels.direct(`SELECT state AS state FROM information_schema.processlist WHERE id = ${id}`))[0]?.state
}

async function blockers({ lockWaits } = hotels.resource): Promise<Record<string, readonly string[]>> {
  return Object.fromEntries((await lockWaits!.list(['1'])).map((wait) => [wait.session, wait.blockers]))
}

test('a migration waits for the users of its table, and later statements wait only for the migration', async () => {
  await hotels.direct('CREATE DATABASE other')
  await hotels.direct('CREATE TABLE other.t (n int)')
  await holder('BEGIN', 'SELECT * FROM other.t', GET_LOCK)
  const { id } = await holder('BEGIN', READ, WRITE)
  const [migration, reader, writer] = [await waiter(ALTER), await waiter(READ), await waiter(WRITE)]
  await expect.poll(() => blockers()).toEqual({ [migration]: [id], [reader]: [migration], [writer]: [migration] })
})

test('LOCK TABLES … READ waits for writers, and not for readers', async () => {
  await holder('BEGIN', READ)
  const { id } = await holder('BEGIN', WRITE)
  const backup = await waiter('LOCK TABLES t READ')
  await expect.poll(() => blockers()).toEqual({ [backup]: [id] })
})

test('DROP FUNCTION waits for a transaction that has called the function', async () => {
  const { id } = await holder('CREATE FUNCTION f() RETURNS int DETERMINISTIC RETURN 1', 'BEGIN', 'SELECT f() FROM t')
  const [migration, caller] = [await waiter('DROP FUNCTION f'), await waiter('SELECT f()')]
  await expect.poll(() => blockers()).toEqual({ [migration]: [id], [caller]: [migration] })
})

test('callers of GET_LOCK() wait for its holder, and not for each other', async () => {
  const { id } = await holder(GET_LOCK)
  const [first, second] = [await waiter(GET_LOCK), await waiter(GET_LOCK)]
  await expect.poll(() => blockers()).toEqual({ [first]: [id], [second]: [id] })
})

test('the global read lock waits for running writes, and later writes wait only for it', async () => {
  const { id } = await holder(GET_LOCK)
  const running = await waiter(`UPDATE t SET n = (${GET_LOCK})`)
  const [backup, writer] = [await waiter('FLUSH TABLES WITH READ LOCK'), await waiter(WRITE)]
  await expect.poll(() => blockers()).toEqual({ [running]: [id], [backup]: [running], [writer]: [backup] })
})

test('a change of a schema waits for a migration in it', async () => {
  const { id } = await holder('BEGIN', READ)
  const [migration, change] = [await waiter(ALTER), await waiter('ALTER DATABASE app CHARACTER SET utf8mb4')]
  await expect.poll(() => blockers()).toEqual({ [migration]: [id], [change]: [migration] })
})

test('a session is not blamed for the locks of a branch that it has prepared', async () => {
  await holder("XA START 'x'", READ, WRITE, "XA END 'x'", "XA PREPARE 'x'")
  onTestFinished(async () => void (await hotels.direct("XA ROLLBACK 'x'")))
  const migration = await waiter(ALTER)
  await expect.poll(() => blockers()).toEqual({ [migration]: [] })
})

test('a user who may not read metadata locks still sees the waits for rows', async () => {
  await holder(
    'CREATE USER modest',
    'GRANT PROCESS ON *.* TO modest',
    'GRANT SELECT ON app.* TO modest',
    'GRANT SELECT ON performance_schema.data_lock_waits TO modest',
  )
  const pool = mysql2.createPool(hotels.server.url().replace('root', 'modest'))
  onTestFinished(() => pool.end())
  const modest = mysql(pool, { name: 'hotels' })
  const [first, second] = [await holder('BEGIN', WRITE, GET_LOCK), await holder()]
  await waiter(GET_LOCK)
  second.session.query(WRITE).catch(() => {})
  // InnoDB refreshes its list only when no session has read it for 100 ms.
  await expect.poll(() => blockers(modest), { interval: 150 }).toEqual({ [second.id]: [first.id] })
})

describe.each(['a coordinator', 'a deciding database'])('with %s', (mode) => {
  let concordat: Concordat

  beforeAll(async () => {
    const dataDir = mkdtempSync(join(tmpdir(), 'concordat-'))
    const options = { resources: [flights.resource, hotels.resource], timeoutMs: 240_000 }
    concordat =
      mode === 'a coordinator'
        ? await Concordat.embedded({ data: dataDir, ...options })
        : new Concordat({ decideIn: flights.resource, create: true, ...options })
    return () => concordat.close().finally(() => rmSync(dataDir, { recursive: true, force: true }))
  })

  /** Runs `first` in a new transaction. @returns a function that runs `second` in it, and resolves with its ending */
  async function begin(first: () => Promise<unknown>, second: () => Promise<unknown>): Promise<() => Promise<unknown>> {
    const [begun, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const ending = concordat.transaction(async () => {
      await first()
      begun.resolve()
      await resumed.promise
      await second()
      return 'committed'
    })
    await Promise.race([begun.promise, ending])
    return () => {
      resumed.resolve()
      return ending.catch((error: { reason?: string }) => error.reason ?? error)
    }
  }

  test.each([
    ['a migration', READ],
    ['GET_LOCK()', GET_LOCK],
  ])('a cycle through %s and a row lock within MySQL has one victim', async (_name, sql) => {
    const [metadata, row] = [() => hotels.query(sql), () => hotels.query('UPDATE u SET n = n + 1')]
    const ring = [await begin(metadata, row), await begin(row, metadata)]
    if (sql === READ) await waiter(ALTER)
    const endings = await Promise.all(ring.map((resume) => resume()))
    expect(endings.sort()).toEqual(['committed', 'deadlock'])
  })

  test.each([
    ['a migration', 'MySQL', READ],
    ['a migration', 'PostgreSQL', READ],
    ['GET_LOCK()', 'MySQL', GET_LOCK],
    ['GET_LOCK()', 'PostgreSQL', GET_LOCK],
  ])('a cycle through %s has one victim, if the second transaction waits in %s', async (_name, place, sql) => {
    const [inMysql, inPostgres] = [() => hotels.query(sql), () => flights.query(WRITE)]
    const [a, b] = place === 'MySQL' ? [inMysql, inPostgres] : [inPostgres, inMysql]
    const ring = [await begin(a, b), await begin(b, a)]
    if (sql === READ) await waiter(ALTER)
    const endings = await Promise.all(ring.map((resume) => resume()))
    expect(endings.sort()).toEqual(['committed', 'deadlock'])
  })
})
