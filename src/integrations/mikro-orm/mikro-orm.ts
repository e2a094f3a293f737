import { InvalidOptionsError } from '../../base/index.ts'
import type { MysqlOptions } from '../../databases/mysql/index.ts'
import type { PostgresOptions } from '../../databases/postgres/index.ts'
import { DriverMissingError, type Resource } from '../../databases/sql/index.ts'
import { assertConnection, type Driver, wrapConnection } from './connection.ts'
import { assertSupported, type Manager } from './internals.ts'
import { protectManagers } from './unit-of-work.ts'

/** An instance of MikroORM 7. */
export interface MikroOrmInstance {
  /** Its global `EntityManager`. */
  readonly em: { getDriver(): unknown }
}

/** The options of `postgres()` or `mysql()`. */
export type MikroOrmOptions = PostgresOptions | MysqlOptions

const participants = new WeakMap<object, { readonly name: string; readonly resource: Promise<Resource<unknown>> }>()

/**
 * The PostgreSQL, MySQL or MariaDB database of a MikroORM instance as a participant. From now on, MikroORM works in the surrounding
 * transaction, its subscribers wait for the outcome, and it can't use entities that a failed attempt has left out of date.
 *
 * Call it at startup, before you fork the `EntityManager`.
 *
 * @throws InvalidOptionsError, DriverMissingError
 * @example
 * import { MikroORM } from '@mikro-orm/postgresql'
 * import { mikroOrm } from 'concordat/mikro-orm'
 *
 * const orm = await MikroORM.init({ clientUrl: process.env.ORDERS_URL!, entities: ['./entities'] })
 * const orders = await mikroOrm(orm, { name: 'orders' })
 * await concordat.transaction(() => orm.em.fork().execute('delete from carts'))
 */
export async function mikroOrm(orm: MikroOrmInstance, options: MikroOrmOptions): Promise<Resource<unknown>> {
  if (typeof orm?.em?.getDriver !== 'function')
    throw new DriverMissingError('mikroOrm() needs an instance of MikroORM. Pass it `await MikroORM.init(options)`.')
  if (typeof options?.name !== 'string') throw new InvalidOptionsError('name', 'a string', options?.name)
  const known = participants.getOrInsertComputed(orm, () => ({ name: options.name, resource: join(orm, options) }))
  if (known.name === options.name) return known.resource
  throw new InvalidOptionsError('name', `"${known.name}", the name that this instance has already`, options.name)
}

async function join(orm: MikroOrmInstance, options: MikroOrmOptions): Promise<Resource<unknown>> {
  const root = orm.em as unknown as Manager
  const driver = orm.em.getDriver() as Driver
  assertSupported(orm, root)
  assertConnection(driver)
  protectManagers(root, options.name)
  return wrapConnection(driver, options)
}
