// @module-tag search
import mysql2 from 'mysql2/promise'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { type DecisionWorld, decisionStoreContract } from '../../lab/contracts/decision-store.contract.ts'
import { describeEach, tagsOf } from '../../lab/support/base/tags.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import type { Resource } from '../../src/databases/sql/index.ts'
import { connect, DRIVERS, type Driver, Servers } from './deployment.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

type Settings = Readonly<Record<string, string>>

const POSTGRES: Settings = {
  search_path: 'nowhere,"Odd.Schema$1"',
  default_transaction_isolation: 'serializable',
  synchronous_commit: 'off',
  standard_conforming_strings: 'off',
  extra_float_digits: '-15',
  DateStyle: 'German',
}

const MYSQL: Settings = {
  sql_mode: "'ANSI,TRADITIONAL,NO_BACKSLASH_ESCAPES,PAD_CHAR_TO_FULL_LENGTH,HIGH_NOT_PRECEDENCE'",
  autocommit: '0',
  sql_safe_updates: '1',
  sql_select_limit: '1',
  time_zone: "'+13:00'",
  wait_timeout: '7777',
}

/** Settings that an application may give every session of its pool. `npm test` tries the first. */
const SETTINGS: Readonly<Record<Driver, Readonly<Record<string, Settings>>>> = {
  pg: { hostile: POSTGRES, default: {} },
  'postgres.js': { hostile: POSTGRES, default: {} },
  MariaDB: {
    hostile: { ...MYSQL, tx_isolation: "'READ-UNCOMMITTED'" },
    Oracle: { sql_mode: "'ORACLE,EMPTY_STRING_IS_NULL'", tx_isolation: "'SERIALIZABLE'" },
    chained: { completion_type: "'CHAIN'" },
    default: {},
  },
  MySQL: {
    hostile: { ...MYSQL, transaction_isolation: "'READ-UNCOMMITTED'" },
    chained: { completion_type: "'CHAIN'", transaction_isolation: "'SERIALIZABLE'" },
    default: {},
  },
}

interface Session {
  query?(sql: string): Promise<unknown>
  unsafe?(sql: string): Promise<unknown>
}

function mysqlPool(url: string, settings: Settings, connectionLimit: number): mysql2.Pool {
  const pool = mysql2.createPool({ uri: url, connectionLimit })
  const assignments = Object.entries(settings).map(([name, value]) => `SESSION ${name} = ${value}`)
  if (assignments.length > 0) pool.pool.on('connection', (each) => each.query(`SET ${assignments.join(', ')}`))
  onTestFinished(() => pool.end().catch(() => {}))
  return pool
}

for (const driver of DRIVERS) {
  const isPostgres = driver === 'pg' || driver === 'postgres.js'

  describeEach(Object.entries(SETTINGS[driver]), (_, index) =>
    tagsOf(driver, index === 0 && (driver === 'pg' || driver === 'MariaDB')),
  )(`${driver} with %s settings`, ([, settings]) => {
    let created: Promise<string> | undefined

    async function create(): Promise<string> {
      const url = await servers.database(driver, await servers.deciding(driver))
      if (!isPostgres) return url
      const { query } = connect(driver, url, 'admin')
      await query('CREATE SCHEMA "Odd.Schema$1"')
      for (const [name, value] of Object.entries(settings))
        await query(`ALTER DATABASE ${new URL(url).pathname.slice(1)} SET ${name} = ${value}`)
      return url
    }

    async function open(): Promise<DecisionWorld<Session>> {
      created ??= create()
      const url = await created
      const admin = connect(driver, url, 'admin', 1)
      const bookings = `${isPostgres ? 'public' : new URL(url).pathname.slice(1)}.bookings`
      const { resource } = isPostgres
        ? connect(driver, url, 'flights')
        : { resource: mysql(mysqlPool(url, settings, 4), { name: 'flights' }) }
      return {
        resource: resource as Resource<Session>,
        async migrate(schema) {
          for (const statement of schema.split(';\n').filter(Boolean)) await admin.query(statement)
        },
        drop: async (table) => void (await admin.query(`DROP TABLE ${table}`)),
        async book(session, id) {
          const send = (sql: string) => session.query?.(sql) ?? session.unsafe?.(sql)
          await send(`INSERT INTO ${bookings} (id) VALUES (${id})`)
          if (isPostgres) await send('SET LOCAL search_path = pg_catalog')
        },
        isBooked: async (id) => (await admin.query(`SELECT 1 FROM ${bookings} WHERE id = ${id}`)).length > 0,
      }
    }

    decisionStoreContract(open)

    if (!isPostgres)
      test('a session returns to its pool with its settings, and outside of a transaction', async () => {
        created ??= create()
        const pool = mysqlPool(await created, settings, 1)
        const show = async () =>
          (await pool.query('SELECT @@autocommit, @@wait_timeout, @@innodb_lock_wait_timeout, @@sql_safe_updates'))[0]
        const before = await show()
        const store = mysql(pool, { name: 'flights' }).decisionStore!({ table: 'restored', create: true })
        await store.transact((tables) => tables.state())
        // The server refuses this statement in a transaction.
        await pool.query('SET TRANSACTION READ WRITE')
        expect(await show()).toEqual(before)
      })
  })
}
