import type { DriverName, Stack } from '../matrix.ts'
import { bracket, type Client, type Connection, type Driver, type Untyped, type Work } from './client.ts'
import type { Joined, Joining } from './integration.ts'
import { joinMikroOrm } from './mikro-orm.ts'
import { ORMS } from './orms.ts'
import { openPrisma } from './prisma.ts'
import { joinTypeOrm } from './typeorm.ts'

/** One database of an application, with every way to reach it. */
export interface Database {
  /** What `postgres()`, `mysql()` or `mongodb()` returned. */
  readonly resource: Untyped
  readonly orm: Client
  readonly pool: Client
  readonly original: Client
  ofConnection(connection: unknown): Client
  borrow(): Promise<Connection>
  close(): Promise<unknown>
}

const DRIVERS: Readonly<Record<Exclude<DriverName, 'mongodb' | 'mongoose-driver'>, () => Promise<Driver>>> = {
  pg: async () => (await import('./pg.ts')).PG,
  'postgres-js': async () => (await import('./postgres-js.ts')).POSTGRES_JS,
  'mysql2-promise': async () => (await import('./mysql2.ts')).mysqlDriver(true),
  'mysql2-callback': async () => (await import('./mysql2.ts')).mysqlDriver(false),
}

const JOINS: Readonly<Record<string, (joining: Joining) => Promise<Joined>>> = {
  typeorm: joinTypeOrm,
  'mikro-orm': joinMikroOrm,
}

/**
 * @param wrap calls `postgres()`, `mysql()` or `mongodb()`
 * @param load imports an entry point of the build under test
 */
export async function openDatabase(
  stack: Stack,
  url: string,
  size: number,
  wrap: (pool: Untyped) => Untyped,
  load: (name: string) => Promise<Untyped>,
  name: string,
): Promise<Database> {
  if (stack.orm === 'mongoose') return (await import('./mongoose.ts')).openMongoose(url, name, await load('mongoose'))
  if (stack.driver === 'mongodb' || stack.driver === 'mongoose-driver')
    return (await import('./mongodb.ts')).openMongodb(stack.driver, url, wrap)
  const driver = await DRIVERS[stack.driver]()
  const sequelize = stack.orm === 'sequelize' ? await openSequelize(url, size) : undefined
  const createPool = (): Untyped => driver.createPool(url, size)
  const joined = await JOINS[stack.orm]?.({ name, load, stack, url, size, createPool })
  const original = joined === undefined ? (sequelize ?? createPool()) : joined.original
  const resource = joined?.resource ?? wrap(original)
  const borrow = async (): Promise<Connection> => {
    const connection = await driver.connect(resource.pool)
    return { ...driver.ofConnection(connection), release: () => connection.release() }
  }
  const transaction = async (work: Work): Promise<void> => {
    const connection = await borrow()
    await bracket(connection, work, 'begin', 'commit', 'rollback').finally(connection.release)
  }
  const pool: Client = { transaction, ...driver.ofPool(resource.pool) }
  return {
    resource,
    orm:
      stack.orm === 'prisma'
        ? await openPrisma(resource, stack, await load('prisma'))
        : (joined?.orm ?? (await ORMS[stack.orm]?.(sequelize ?? resource.pool, stack)) ?? pool),
    pool,
    original: sequelize === undefined && original !== undefined ? driver.ofPool(original) : pool,
    ofConnection: driver.ofConnection,
    borrow,
    close: () => (joined ?? sequelize)?.close() ?? driver.endPool(original),
  }
}

async function openSequelize(url: string, max: number): Promise<Untyped> {
  const { Sequelize } = await import('sequelize')
  const options = { logging: false, pool: { max }, dialectOptions: { multipleStatements: true } }
  return new Sequelize(url.replace(/^mariadb/, 'mysql'), options)
}
