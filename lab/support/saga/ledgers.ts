import mysql2 from 'mysql2/promise'
import pg from 'pg'
import postgresJs from 'postgres'
import { afterAll } from 'vitest'
import { mysql } from '../../../src/databases/mysql/index.ts'
import { postgres } from '../../../src/databases/postgres/index.ts'
import type { Resource } from '../../../src/databases/sql/index.ts'
import type { LocalServers } from '../../../src/demo/local-databases/index.ts'
import { describeEach, perDialect, tagsOf } from '../base/tags.ts'

/** A database with a table of what was done, over one driver. */
export interface Ledger {
  readonly resource: Resource<unknown>
  /** Inserts a word in the current transaction. Words are unique. */
  add(word: string): Promise<unknown>
  remove(word: string): Promise<unknown>
  words(): Promise<string[]>
}

export async function overPg(url: string, name: string): Promise<Ledger> {
  const pool = new pg.Pool({ connectionString: url })
  pool.on('error', () => {})
  afterAll(() => pool.end())
  const database = postgres(pool, { name })
  await database.query('CREATE TABLE IF NOT EXISTS words (word text PRIMARY KEY)')
  return {
    resource: database,
    add: (word) => database.query('INSERT INTO words VALUES ($1)', [word]),
    remove: (word) => database.query('DELETE FROM words WHERE word = $1', [word]),
    words: async () => (await database.query('SELECT word FROM words ORDER BY word')).rows.map(({ word }) => word),
  }
}

async function overPostgresJs(url: string, name: string): Promise<Ledger> {
  const pool = postgresJs(url, { onnotice: () => {} })
  afterAll(() => pool.end())
  const database = postgres(pool, { name })
  const { sql } = database
  await sql`CREATE TABLE IF NOT EXISTS words (word text PRIMARY KEY)`
  return {
    resource: database,
    add: async (word) => sql`INSERT INTO words VALUES (${word})`,
    remove: async (word) => sql`DELETE FROM words WHERE word = ${word}`,
    words: async () => (await sql`SELECT word FROM words ORDER BY word`).map(({ word }) => word),
  }
}

async function overMysql(url: string, name: string): Promise<Ledger> {
  const pool = mysql2.createPool({ uri: url })
  afterAll(() => pool.end())
  const database = mysql(pool, { name })
  await database.query('CREATE TABLE IF NOT EXISTS words (word varchar(100) PRIMARY KEY) ENGINE=InnoDB')
  return {
    resource: database,
    add: (word) => database.query('INSERT INTO words VALUES (?)', [word]),
    remove: (word) => database.query('DELETE FROM words WHERE word = ?', [word]),
    words: async () => {
      const [rows] = await database.query('SELECT word FROM words ORDER BY word')
      return (rows as { word: string }[]).map(({ word }) => word)
    },
  }
}

/** The drivers to test, each with a database of its own. */
const DRIVERS = [
  { driver: 'pg', open: async (servers: LocalServers) => overPg((await servers.startPostgres()).url(), 'first') },
  {
    driver: 'postgres.js',
    open: async (servers: LocalServers) => overPostgresJs((await servers.startPostgres()).url(), 'second'),
  },
  {
    driver: 'MariaDB',
    open: async (servers: LocalServers) => overMysql((await servers.startMariadb()).url(), 'third'),
  },
  { driver: 'MySQL', open: async (servers: LocalServers) => overMysql((await servers.startMysql()).url(), 'fourth') },
]

/** Runs a suite once for each driver. @param quick the drivers that `npm test` tries */
export function eachDriver(quick: readonly string[] = ['pg']) {
  return describeEach(DRIVERS, ({ driver }) => tagsOf(driver, quick.includes(driver)))
}

/** The same for a suite that CI runs with one driver of each SQL dialect. */
export function eachDialect() {
  return describeEach(DRIVERS, ({ driver }) => perDialect(driver))
}
