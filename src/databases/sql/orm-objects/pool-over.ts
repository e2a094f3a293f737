import type { EventEmitter } from 'node:events'
import type { Method } from '../pools/proxies.ts'
import type { SqlKind } from '../tables/dialect.ts'

/** A pg Client or a mysql2 Connection. Only those of the drivers' pools have `release`. */
export interface Connection {
  release: Method
  destroy: Method
  /** The socket, in mysql2. */
  readonly stream?: EventEmitter
}

/** The connections of an ORM that has a pool of its own. */
export interface ConnectionSource {
  /** The driver's module. */
  readonly driver: { readonly Pool: new (options: object) => EventEmitter; createPool(options: object): EventEmitter }
  readonly connectionsMax: number
  /** The host, port, user and database, as both drivers name them. */
  readonly address: object
  getConnection(options?: object): Promise<Connection>
  releaseConnection(connection: Connection): void
  destroyConnection(connection: Connection): Promise<void>
  close(): Promise<void>
  /** The same, but with a new connection for each request, outside of the ORM's pool. */
  unpooled(): ConnectionSource
}

/** A driver's pool that hands out the connections of `source`. Its `end()` closes `source`. */
export function poolOver(database: SqlKind, source: ConnectionSource): EventEmitter {
  const end = (callback?: Method): unknown =>
    callback === undefined ? source.close() : void source.close().then(() => callback(), callback)
  const unpooled = () => poolOver(database, source.unpooled())
  return Object.assign((database === 'postgres' ? pgPool : mysqlPool)(source), { end, unpooled })
}

/** A pg Pool that hands out the ORM's connections, and opens none itself. */
function pgPool(source: ConnectionSource): EventEmitter {
  const pool = new source.driver.Pool({ ...source.address, max: source.connectionsMax })
  const take = async (): Promise<Connection> => {
    const client = await source.getConnection({})
    client.release = (error?: unknown) => (error ? destroy(source, client) : source.releaseConnection(client))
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
function mysqlPool(source: ConnectionSource): EventEmitter {
  const pool = source.driver.createPool({ ...source.address, connectionLimit: source.connectionsMax })
  const watched = new WeakSet<Connection>()
  const getConnection = (callback: Method): void =>
    void source.getConnection({}).then((connection) => {
      // The pool's `query` and `execute` never release a connection that is lost, because the driver's own removes itself.
      if (!watched.has(connection)) connection.stream?.once('close', () => destroy(source, connection))
      watched.add(connection)
      connection.release = () => source.releaseConnection(connection)
      connection.destroy = () => {
        // Sequelize alone would wait for a running statement.
        ;(Object.getPrototypeOf(connection) as Connection).destroy.call(connection)
        destroy(source, connection)
      }
      pool.emit('acquire', connection)
      callback(null, connection)
    }, callback)
  return Object.assign(pool, { getConnection })
}

/** A connection that fails while it closes is gone as well. */
function destroy(source: ConnectionSource, connection: Connection): void {
  source.destroyConnection(connection).catch(() => {})
}
