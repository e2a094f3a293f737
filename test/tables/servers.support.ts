import { rmSync } from 'node:fs'
import { join } from 'node:path'
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import postgresJs from 'postgres'
import { onTestFinished } from 'vitest'
import type { Concordat } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Resource } from '../../src/databases/sql/index.ts'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import { embeddedForAnyDatabase } from '../support/embedded.support.ts'
import { scratchFolder } from '../support/fixtures.support.ts'

export type Driver = 'pg' | 'postgres.js' | 'MariaDB' | 'MySQL'

export const DRIVERS: readonly Driver[] = ['pg', 'postgres.js', 'MariaDB', 'MySQL']

export function isMysql(driver: Driver): boolean {
  return driver === 'MariaDB' || driver === 'MySQL'
}

export interface PoolSettings {
  readonly max?: number
  /** The driver's own options. */
  readonly options?: object
  /** Runs in each new session. Not for postgres.js. */
  readonly onConnect?: string
}

/** A pool that is closed at the end of the test. */
export interface TestPool {
  readonly database: Resource<unknown>
  /** The driver's own pool. */
  readonly raw: unknown
  /** Runs a statement like the application does: in the transaction around the call. */
  query(sql: string): Promise<Record<string, unknown>[]>
  /** Runs `work` in a transaction of the driver's own, and commits it. */
  transaction(work: (trx: object, query: (sql: string) => Promise<unknown>) => Promise<unknown>): Promise<unknown>
}

/** One server of each product, in which each test gets a schema of its own. */
export class TableServers {
  concordat!: Concordat
  readonly #servers = new LocalServers()
  readonly #started = new Map<string, Promise<LocalServer>>()
  readonly #folder = scratchFolder()
  #schemas = 0

  async start(): Promise<void> {
    this.concordat = await embeddedForAnyDatabase({ data: join(this.#folder, 'log'), cluster: 'tables' })
  }

  async close(): Promise<void> {
    await this.concordat?.close()
    await this.#servers.close()
    rmSync(this.#folder, { recursive: true, force: true })
  }

  /** A new schema or database, and a function that opens pools whose default it is. */
  async schema(
    driver: Driver,
  ): Promise<{ readonly name: string; readonly pool: (settings?: PoolSettings) => TestPool }> {
    const server = await this.#server(driver)
    const name = `schema_${++this.#schemas}`
    await poolOf(driver, server, undefined, {}).query(`CREATE SCHEMA ${name}`)
    return { name, pool: (settings = {}) => poolOf(driver, server, name, settings) }
  }

  #server(driver: Driver): Promise<LocalServer> {
    const product = isMysql(driver) ? driver : 'PostgreSQL'
    const start = (): Promise<LocalServer> => {
      if (product === 'PostgreSQL') return this.#servers.startPostgres()
      return product === 'MySQL' ? this.#servers.startMysql() : this.#servers.startMariadb()
    }
    const server = this.#started.get(product) ?? start()
    this.#started.set(product, server)
    return server
  }
}

function poolOf(driver: Driver, server: LocalServer, schema: string | undefined, settings: PoolSettings): TestPool {
  if (isMysql(driver)) return mysqlPool(server.url(schema), driver, settings)
  return (driver === 'pg' ? pgPool : jsPool)(server.url(), schema ?? 'public', settings)
}

function pgPool(connectionString: string, schema: string, { max = 4, options, onConnect }: PoolSettings): TestPool {
  const prepare = onConnect === undefined ? {} : { onConnect: (client: pg.ClientBase) => client.query(onConnect) }
  const raw = new pg.Pool({ connectionString, max, options: `-c search_path=${schema}`, ...prepare, ...options })
  raw.on('error', () => {})
  onTestFinished(() => raw.end())
  const database = postgres(raw, { name: 'postgres' })
  return {
    database,
    raw,
    query: async (sql) => (await database.query(sql)).rows,
    transaction: async (work) => inTransaction(await database.pool.connect(), work),
  }
}

function jsPool(url: string, schema: string, { max = 4, options = {} }: PoolSettings): TestPool {
  const connection = { search_path: schema, ...(options as { connection?: object }).connection }
  const raw = postgresJs(url, { max, onnotice: () => {}, ...options, connection })
  onTestFinished(() => raw.end({ timeout: 1 }))
  const database = postgres(raw, { name: 'postgres' })
  return {
    database,
    raw,
    query: async (sql) => database.sql.unsafe(sql),
    transaction: (work) => database.sql.begin((trx) => work(trx, async (sql) => trx.unsafe(sql))),
  }
}

function mysqlPool(uri: string, name: string, { max = 4, options, onConnect }: PoolSettings): TestPool {
  const raw = mysql2.createPool({ uri, connectionLimit: max, ...options })
  if (onConnect !== undefined) raw.pool.on('connection', (connection) => connection.query(onConnect))
  onTestFinished(() => raw.end())
  const database = mysql(raw, { name: name.toLowerCase() })
  return {
    database,
    raw,
    query: async (sql) => (await database.query(sql))[0] as Record<string, unknown>[],
    transaction: async (work) => inTransaction(await database.pool.getConnection(), work),
  }
}

async function inTransaction(
  connection: { query(sql: string): Promise<unknown>; release(): void },
  work: Parameters<TestPool['transaction']>[0],
): Promise<void> {
  try {
    await connection.query('START TRANSACTION')
    await work(connection, (sql) => connection.query(sql))
    await connection.query('COMMIT')
  } catch (error) {
    await connection.query('ROLLBACK')
    throw error
  } finally {
    connection.release()
  }
}

/** The statements of `schema`, one by one. */
export async function migrate(pool: TestPool, schema: string): Promise<void> {
  for (const statement of schema.split(';\n').filter(Boolean)) await pool.query(statement)
}
