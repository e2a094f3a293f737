// @module-tag mariadb
import { setTimeout } from 'node:timers/promises'
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { ScriptedCoordinators } from '../../lab/support/client/scripted-coordinators.ts'
import { mysql } from '../databases/mysql/index.ts'
import { postgres } from '../databases/postgres/index.ts'
import { LocalServers } from '../demo/local-databases/index.ts'
import { Concordat } from './index.ts'

// Applications that guard rows of one database with a lock in another. The two commit at different moments, and reads
// without a lock see that.

const CALLERS = 4
const ROUNDS = 25

const servers = new LocalServers()
const concordat = Concordat.over(new ScriptedCoordinators())
let pgPool: pg.Pool
let mysqlPool: mysql2.Pool

beforeAll(async () => {
  const [postgresServer, mariadb] = await Promise.all([servers.startPostgres(), servers.startMariadb()])
  pgPool = new pg.Pool({ connectionString: postgresServer.url(), max: CALLERS })
  pgPool.on('error', () => {})
  mysqlPool = mysql2.createPool({ uri: mariadb.url(), connectionLimit: CALLERS })
  for (const run of [(sql: string) => pgPool.query(sql), (sql: string) => mysqlPool.query(sql)]) {
    await run('CREATE TABLE purse (id int PRIMARY KEY, amount int)')
    await run('INSERT INTO purse VALUES (1, 0)')
  }
})
afterAll(async () => {
  await concordat.close()
  await pgPool?.end()
  await mysqlPool?.end()
  await servers.close()
})

/** All callers pay one in, again and again, under the lock that `pay` takes. */
async function payIn(pay: () => Promise<void>): Promise<void> {
  const caller = async (): Promise<void> => {
    for (let round = 0; round < ROUNDS; round += 1) await concordat.transaction(pay)
  }
  await Promise.all(Array.from({ length: CALLERS }, caller))
}

test.each(['SELECT pg_advisory_xact_lock(1)', 'LOCK TABLE purse IN EXCLUSIVE MODE', 'SELECT * FROM purse FOR UPDATE'])(
  'in PostgreSQL, under %j, no update of a row in MariaDB is lost',
  async (lock) => {
    const [flights, hotels] = [postgres(pgPool, { name: 'flights' }), mysql(mysqlPool, { name: 'hotels' })]
    await mysqlPool.query('UPDATE purse SET amount = 0')
    await payIn(async () => {
      await flights.query(lock)
      const [rows] = await hotels.query<mysql2.RowDataPacket[]>('SELECT amount FROM purse')
      await hotels.query('UPDATE purse SET amount = ?', [rows[0]!.amount + 1])
    })
    const [rows] = await mysqlPool.query<mysql2.RowDataPacket[]>('SELECT amount FROM purse')
    expect(rows[0]!.amount).toBe(CALLERS * ROUNDS)
  },
)

test('in MariaDB, under SELECT … FOR UPDATE, no update of a row in PostgreSQL is lost', async () => {
  const [flights, hotels] = [postgres(pgPool, { name: 'flights' }), mysql(mysqlPool, { name: 'hotels' })]
  await payIn(async () => {
    await hotels.query('SELECT * FROM purse WHERE id = 1 FOR UPDATE')
    const { rows } = await flights.query('SELECT amount FROM purse')
    await flights.query('UPDATE purse SET amount = $1', [rows[0].amount + 1])
  })
  expect((await pgPool.query('SELECT amount FROM purse')).rows).toEqual([{ amount: CALLERS * ROUNDS }])
})

test('in MariaDB, the lock of GET_LOCK() is held while PostgreSQL is slow to commit', async () => {
  const [flights, hotels] = [postgres(pgPool, { name: 'flights' }), mysql(mysqlPool, { name: 'hotels' })]
  const begin = flights.begin.bind(flights)
  let lock: unknown
  flights.begin = async (...args) => {
    const branch = await begin(...args)
    const commit = branch.commit.bind(branch)
    branch.commit = async () => {
      await setTimeout(200)
      lock = (await mysqlPool.query("SELECT IS_FREE_LOCK('purse') AS isFree"))[0]
      return commit()
    }
    return branch
  }
  await concordat.transaction(async () => {
    await hotels.query("SELECT GET_LOCK('purse', 60)")
    await flights.query('UPDATE purse SET amount = 0')
  })
  expect(lock).toEqual([{ isFree: 0 }])
})
