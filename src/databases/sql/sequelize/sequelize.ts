import type { EventEmitter } from 'node:events'
import { ambience, ambientTransaction } from '../ambient/context.ts'
import { PoolWatch } from '../ambient/pool-watch.ts'
import type { Method } from '../ambient/proxies.ts'
import { LENDABLE } from '../ambient/statement-gate.ts'
import { BranchStatementRefusedError } from '../errors.ts'
import { missingMember } from '../orm-objects/intercept.ts'
import type { Resource } from '../resource.ts'
import { unsupportedPool } from '../supported-pools.ts'
import { LIBRARY_SHAPE, protect } from './protections.ts'

/** A `Sequelize` instance of version 6. */
export interface SequelizeShape {
  getDialect(): string
  getQueryInterface(): unknown
  readonly connectionManager: object
}

/** A connection of Sequelize: a pg Client or a mysql2 Connection. Only those of the drivers' pools have `release`. */
interface Connection {
  release: Method
  destroy: Method
  /** The socket, in mysql2. */
  readonly stream?: EventEmitter
  readonly [LENDABLE]?: unknown
}

/** Every statement and transaction of Sequelize takes its connection from here. */
interface ConnectionManager {
  /** The driver's module. */
  readonly lib: { readonly Pool: new (options: object) => EventEmitter; createPool(options: object): EventEmitter }
  readonly config: { readonly pool: { readonly max: number } }
  readonly dialect: { supports: { readonly EXCEPTION?: boolean } }
  connect(config: object): Promise<Connection>
  getConnection(options?: object): Promise<Connection>
  releaseConnection(connection: Connection): void
  destroyConnection(connection: Connection): Promise<void>
  close(): Promise<void>
}

/** The types of the private members that this file uses. */
const MANAGER_SHAPE: Readonly<Record<string, string>> = {
  getConnection: 'function',
  releaseConnection: 'function',
  destroyConnection: 'function',
  connect: 'function',
  'config.pool': 'object',
  'dialect.supports': 'object',
}

type Database = 'postgres' | 'mysql'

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
  database: Database,
  sequelize: SequelizeShape,
  wrap: (pool: never) => Wrapped,
): Wrapped {
  assertSupported(database, sequelize)
  const manager = sequelize.connectionManager as ConnectionManager
  const own = {
    connect: manager.connect.bind(manager),
    getConnection: manager.getConnection.bind(manager),
    releaseConnection: manager.releaseConnection.bind(manager),
    destroyConnection: manager.destroyConnection.bind(manager),
  }
  const pool = poolOver(database, { ...manager, ...own, close: () => manager.close() })
  const resource = wrap(pool as never)
  const lend = (resource.pool as Record<string, Method>)[database === 'postgres' ? 'connect' : 'getConnection']!
  const overrides: typeof own = {
    // The connection is watched before an `afterConnect` hook can keep its `query`.
    connect: async (config) => {
      const connection = await own.connect(config)
      pool.emit('acquire', connection)
      return connection
    },
    getConnection: async (options) => {
      if (ambientTransaction() !== undefined) return (await lend()) as Connection
      await PoolWatch.of(resource)?.beforeUse()
      const connection = await own.getConnection(options)
      pool.emit('acquire', connection)
      return connection
    },
    releaseConnection: (connection) => (isLent(connection) ? connection.release() : own.releaseConnection(connection)),
    destroyConnection: async (connection) =>
      isLent(connection) ? connection.release() : own.destroyConnection(connection),
  }
  // Also in the prototype, because programs reopen a closed manager by deleting its own `getConnection`.
  Object.setPrototypeOf(manager, Object.assign(Object.create(Object.getPrototypeOf(manager)), overrides))
  Object.assign(manager, overrides)
  ;(sequelize as unknown as Record<'addHook', Method>).addHook('beforeQuery', assertSameSide)
  withoutTemporaryFunctions(manager)
  protect(sequelize)
  return resource
}

function isLent(connection: Connection): boolean {
  return connection[LENDABLE] !== undefined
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
  ambientTransaction()?.abortWith?.(error)
  throw error
}

function assertSupported(database: Database, sequelize: SequelizeShape): void {
  // Unlike the package's manifest, this is also there in a bundle.
  const { version } = sequelize.constructor as { readonly version?: unknown }
  if (typeof version === 'string' && !version.startsWith('6.'))
    throw unsupportedPool(database, `another version of Sequelize (${version})`)
  const dialect = sequelize.getDialect()
  if (dialect === database) return assertShape(database, sequelize)
  const advice =
    dialect === 'mariadb' ? "That one uses the package mariadb; dialect: 'mysql' works with MariaDB too." : undefined
  throw unsupportedPool(database, `a Sequelize instance with the dialect "${dialect}"`, advice)
}

/** Sequelize has no public way to lend a connection, so there is no fallback. */
function assertShape(database: Database, sequelize: SequelizeShape): void {
  const pool = database === 'postgres' ? 'lib.Pool' : 'lib.createPool'
  const inManager = missingMember(sequelize.connectionManager, { ...MANAGER_SHAPE, [pool]: 'function' })
  const missing = inManager ? `connectionManager.${inManager}` : missingMember(sequelize.constructor, LIBRARY_SHAPE)
  if (missing !== undefined) throw unsupportedPool(database, `another version of Sequelize, without ${missing}`)
}

/** The connections of an ORM that has a pool of its own. */
export type ConnectionSource = Pick<
  ConnectionManager,
  'lib' | 'config' | 'getConnection' | 'releaseConnection' | 'destroyConnection' | 'close'
>

/** A driver's pool that hands out the connections of `source`. Its `end()` closes `source`. */
export function poolOver(database: Database, source: ConnectionSource): EventEmitter {
  const end = (callback?: Method): unknown =>
    callback === undefined ? source.close() : void source.close().then(() => callback(), callback)
  return Object.assign((database === 'postgres' ? pgPool : mysqlPool)(source), { end })
}

/** A pg Pool that hands out Sequelize's connections, and opens none itself. */
function pgPool(manager: ConnectionSource): EventEmitter {
  const pool = new manager.lib.Pool({ max: manager.config.pool.max })
  const take = async (): Promise<Connection> => {
    const client = await manager.getConnection({})
    client.release = (error?: unknown) => (error ? destroy(manager, client) : manager.releaseConnection(client))
    pool.emit('acquire', client)
    return client
  }
  const connect = (callback?: Method): unknown =>
    callback === undefined
      ? take()
      : void take().then((client) => callback(undefined, client, client.release), callback)
  return Object.assign(pool, { connect })
}

/** The same for mysql2. */
function mysqlPool(manager: ConnectionSource): EventEmitter {
  const pool = manager.lib.createPool({ connectionLimit: manager.config.pool.max })
  const watched = new WeakSet<Connection>()
  const getConnection = (callback: Method): void =>
    void manager.getConnection({}).then((connection) => {
      // The pool's `query` and `execute` never release a connection that is lost, because the driver's own removes itself.
      if (!watched.has(connection)) connection.stream?.once('close', () => destroy(manager, connection))
      watched.add(connection)
      connection.release = () => manager.releaseConnection(connection)
      connection.destroy = () => {
        // Sequelize alone would wait for a running statement.
        ;(Object.getPrototypeOf(connection) as Connection).destroy.call(connection)
        destroy(manager, connection)
      }
      pool.emit('acquire', connection)
      callback(null, connection)
    }, callback)
  return Object.assign(pool, { getConnection })
}

/** A connection that fails while it closes is gone as well. */
function destroy(manager: ConnectionSource, connection: Connection): void {
  manager.destroyConnection(connection).catch(() => {})
}

/**
 * `findOrCreate` would insert through a temporary function, and PostgreSQL can't prepare a transaction that has created
 * one.
 */
function withoutTemporaryFunctions({ dialect }: ConnectionManager): void {
  if (dialect.supports.EXCEPTION !== true) return
  dialect.supports = {
    ...dialect.supports,
    get EXCEPTION() {
      return ambientTransaction() === undefined
    },
  }
}
