import { callbackify, promisify } from 'node:util'
import { LENDABLE } from '../branch/statement-gate.ts'
import { ambience, ambientTransaction } from '../context/context.ts'
import { refuse } from '../context/refuse.ts'
import { BranchStatementRefusedError } from '../errors.ts'
import { type Connection, poolOver } from '../orm-objects/pool-over.ts'
import { PoolWatch } from '../pools/pool-watch.ts'
import type { Method } from '../pools/proxies.ts'
import type { Resource } from '../resource.ts'
import type { SqlKind } from '../tables/dialect.ts'
import { assertSupported, connectionsOf, overrideConnections, protect, type SequelizeShape } from './internals.ts'

export function isSequelize(given: unknown): given is SequelizeShape {
  const { getDialect, getQueryInterface } = (given ?? {}) as Partial<SequelizeShape>
  return typeof getDialect === 'function' && typeof getQueryInterface === 'function'
}

/**
 * Makes a Sequelize instance a participant. Sequelize accepts no pool: it opens its own connections, with its type
 * parsers, its time zone and the application's hooks. So branches use those connections, and inside a transaction
 * Sequelize gets the branch's.
 *
 * @param wrap creates the participant for a driver's pool
 * @throws DriverMissingError
 */
export function overSequelize<Wrapped extends Resource<unknown> & { readonly pool: unknown }>(
  database: SqlKind,
  sequelize: SequelizeShape,
  wrap: (pool: never) => Wrapped,
): Wrapped {
  assertSupported(database, sequelize)
  const own = connectionsOf(sequelize)
  const pool = poolOver(database, own)
  const resource = wrap(pool as never)
  const lend = (resource.pool as Record<string, Method>)[database === 'postgres' ? 'connect' : 'getConnection']!
  overrideConnections(sequelize, {
    // The connection is watched before an `afterConnect` hook can keep its `query`.
    connect: async (config) => {
      const connection = await own.connect(config)
      pool.emit('acquire', connection)
      return connection
    },
    getConnection: async (options) => {
      if (ambientTransaction() !== undefined) return (await lend()) as Connection
      const take = callbackify(() => own.getConnection(options))
      const connection = await promisify<Connection>((done) =>
        PoolWatch.of(resource)!.request(take, done, own.releaseConnection),
      )()
      pool.emit('acquire', connection)
      return connection
    },
    releaseConnection: (connection) => (isLent(connection) ? connection.release() : own.releaseConnection(connection)),
    destroyConnection: async (connection) =>
      isLent(connection) ? connection.release() : own.destroyConnection(connection),
  })
  ;(sequelize as unknown as Record<'addHook', Method>).addHook('beforeQuery', assertSameSide)
  protect(sequelize)
  return resource
}

function isLent(connection: Connection): boolean {
  return Reflect.get(connection, LENDABLE) !== undefined
}

/**
 * With CLS, a query implicitly joins the surrounding Sequelize transaction, and so could enter or leave a Concordat
 * transaction unnoticed.
 */
function assertSameSide(_options: unknown, { connection }: { readonly connection: Connection }): void {
  const context = ambience()
  if (context === undefined || isLent(connection) !== (context === 'outside')) return
  const error = new BranchStatementRefusedError(
    context === 'outside'
      ? 'a query of outside() in a nested Sequelize transaction (give it the option transaction: null)'
      : 'a query in a Sequelize transaction that began outside of transaction() (begin that inside, or make the query in outside())',
  )
  throw refuse(error)
}
