import { PRISMA_WATCH } from '../../databases/postgres/index.ts'
import { ambientTransaction, DriverMissingError, facade, type Method } from '../../databases/sql/index.ts'

/**
 * A wrapped `pg` pool for the option `pg` of Prisma 8, which needs no `protectPrisma()`.
 *
 * Prisma 8 tests each connection that the pool has not announced, and after one failed test it closes all such connections. This pool
 * also announces those that a transaction lends.
 *
 * @param database the result of `postgres()`
 * @throws DriverMissingError if `database` is something else
 * @example
 * import { pgPool } from 'concordat/prisma'
 *
 * const options = { pg: pgPool(flights) } // with `contract`, for postgres() of @prisma/orm-postgres/runtime
 */
export function pgPool<Pool extends object>(database: { readonly name: string; readonly pool: Pool }): Pool {
  if (Reflect.get(database?.pool ?? {}, PRISMA_WATCH) === undefined)
    throw new DriverMissingError('pgPool() needs the result of postgres(pool, { name }) for a pool of pg.')
  const pool = database.pool as Record<'connect' | 'on', Method>
  const listeners: Method[] = []
  const announce = (client: object): object => {
    for (const listener of listeners) listener(undefined, client)
    return client
  }
  const self: Pool = facade(database.pool, {
    connect: (...args: unknown[]) =>
      ambientTransaction() === undefined || args.length > 0 ? pool.connect(...args) : pool.connect().then(announce),
    on(event: unknown, listener: Method) {
      if (event === 'release') listeners.push(listener)
      pool.on(event, listener)
      return self
    },
  })
  return self
}
