// @module-tag slow
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import postgresJs from 'postgres'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { newIdentity } from '../../../../lab/contracts/resource.contract.ts'
import { describeEach, has, needsOf } from '../../../../lab/support/base/tags.ts'
import { type LocalServer, LocalServers } from '../../../demo/local-databases/index.ts'
import { mysql } from '../../mysql/index.ts'
import { postgres } from '../../postgres/index.ts'
import type { BranchSession } from '../resource.ts'

const servers = new LocalServers()
let server: LocalServer
let east: LocalServer | undefined
beforeAll(async () => {
  server = await servers.startPostgres()
  east = has('mariadb') ? await servers.startMariadb() : undefined
})
afterAll(() => servers.close())

/** A pool of one session: its next user has the one that the branch had, unless that was closed. */
interface World {
  begin(): Promise<BranchSession<unknown>>
  send(session: unknown, text: string): Promise<unknown>
  /** The first value of the first row. */
  look(text: string): Promise<unknown>
  close(): Promise<unknown>
}

const WORLDS: Readonly<Record<string, () => World>> = {
  pg: () => {
    const pool = new pg.Pool({ connectionString: server.url(), max: 1 })
    pool.on('error', () => {})
    return {
      begin: () => postgres(pool, { name: 'one' }).begin(newIdentity()),
      send: (session, text) => (session as pg.PoolClient).query(text),
      look: async (text) => Object.values((await pool.query(text)).rows[0])[0],
      close: () => pool.end(),
    }
  },
  'postgres.js': () => {
    const sql = postgresJs(server.url(), { max: 1, onnotice: () => {}, connection: { application_name: 'before' } })
    return {
      begin: () => postgres(sql, { name: 'one' }).begin(newIdentity()),
      send: async (session, text) => (session as postgresJs.ReservedSql).unsafe(text),
      look: async (text) => Object.values((await sql.unsafe(text))[0]!)[0],
      close: () => sql.end({ timeout: 1 }),
    }
  },
  mysql2: () => {
    const pool = mysql2.createPool({ uri: east!.url(), connectionLimit: 1 })
    return {
      begin: () => mysql(pool, { name: 'one' }).begin(newIdentity()),
      send: (session, text) => (session as mysql2.PoolConnection).query(text),
      look: async (text) => Object.values((await pool.query<mysql2.RowDataPacket[]>(text))[0][0]!)[0],
      close: () => pool.end(),
    }
  },
}

const ENDS: Readonly<Record<string, (branch: BranchSession<unknown>) => Promise<unknown>>> = {
  'is rolled back after PREPARE': (branch) => branch.prepare().then(() => branch.abort()),
  'commits after PREPARE': (branch) => branch.prepare().then(() => branch.commit()),
  'commits in one phase': (branch) => branch.commitOnePhase(),
  'is rolled back': (branch) => branch.abort(),
}

describeEach(['pg', 'postgres.js', 'mysql2'], (driver) => needsOf(driver))('over %s', (driver) => {
  const [changes, look] =
    driver === 'mysql2'
      ? [
          ['SET SESSION sort_buffer_size = 65536', 'SET @seats = 1', "SELECT GET_LOCK('seats', 1)"],
          "SELECT CONCAT(@@sort_buffer_size <> 65536, @seats IS NULL, IS_FREE_LOCK('seats'))",
        ]
      : [
          ["SET work_mem = '65kB'", "SELECT set_config('app.tenant', '7', false)", 'SELECT pg_advisory_lock(7)'],
          `SELECT concat((current_setting('work_mem') <> '65kB')::int,
             (coalesce(current_setting('app.tenant', true), '') = '')::int,
             (NOT EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory'))::int)`,
        ]

  test.each(Object.keys(ENDS))('the next user of a session has nothing of a branch that %s', async (end) => {
    const world = WORLDS[driver]!()
    const branch = await world.begin()
    for (const text of changes) await world.send(branch.session, text)
    await ENDS[end]!(branch)
    // The server notices a little later that a session was closed, and frees its locks then.
    await expect.poll(() => world.look(look)).toBe('111')
    await world.close()
  })
})

test.each([
  'SET LOCAL sort_buffer_size = 65536',
  '/*!40014 SET sort_buffer_size = 65536 */',
  '/*M!100100 SET sort_buffer_size = 65536 */',
  '/*!SET*/ sort_buffer_size = 65536',
  '/*M!999999\\- enable the sandbox mode */ /*!40101 SET sort_buffer_size = 65536 */',
  'SET GLOBAL net_retry_count = 10, SESSION sort_buffer_size = 65536',
  'SET STATEMENT max_statement_time = 60 FOR SET sort_buffer_size = 65536',
  "EXECUTE IMMEDIATE 'SET sort_buffer_size = 65536'",
])('in MariaDB, the next user has nothing of %s', { tags: ['mariadb'] }, async (text) => {
  const world = WORLDS.mysql2!()
  onTestFinished(async () => void (await world.close()))
  const branch = await world.begin()
  await world.send(branch.session, text)
  await branch.abort()
  expect(await world.look('SELECT @@sort_buffer_size')).not.toBe(65536)
})
