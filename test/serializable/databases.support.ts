import { afterAll, onTestFinished } from 'vitest'
import type { Concordat } from '../../src/client/index.ts'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { type Database, type Product, startDatabase } from '../isolation/database.support.ts'

export const isolation = 'globally serializable'

/** No test depends on a timeout, or wants to see a warning. */
export const PATIENT = { timeoutMs: 600_000, logger: { debug() {}, info() {}, warn() {}, error() {} } }

const SETTINGS = {
  PostgreSQL: {},
  MariaDB: { innodb_lock_wait_timeout: '600' },
  MySQL: { innodb_lock_wait_timeout: '600' },
}

/** Servers for the tests of one file. @returns gives a database whose table `items` has one row with the value 0 */
export function sharedDatabases(): (product: Product, index?: number) => Promise<Database> {
  const servers = new LocalServers()
  const started = new Map<string, Promise<Database>>()
  afterAll(async () => {
    for (const database of started.values()) await (await database).close()
    await servers.close()
  })
  return async (product, index = 0) => {
    const name = `${product.toLowerCase()}${index}`
    if (!started.has(name)) started.set(name, startDatabase(servers, product, { name }, SETTINGS[product]))
    const database = await started.get(name)!
    await database.direct('CREATE TABLE IF NOT EXISTS items (id int PRIMARY KEY, n int)')
    await reset(database)
    return database
  }
}

export async function reset({ direct }: Database): Promise<void> {
  for (const sql of ['DELETE FROM items', 'INSERT INTO items VALUES (0, 0)']) await direct(sql)
}

export async function valueIn(query: Database['query']): Promise<number> {
  return Number((await query('SELECT n FROM items WHERE id = 0'))[0]?.n)
}

export async function helpersIn({ direct }: Pick<Database, 'direct'>): Promise<readonly string[]> {
  return (await direct("SELECT gid FROM pg_prepared_xacts WHERE gid NOT LIKE 'cdt%'")).map(({ gid }) => String(gid))
}

export function closedWithTest(concordat: Concordat): Concordat {
  onTestFinished(() => concordat.close())
  return concordat
}
