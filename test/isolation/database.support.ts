import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { type MysqlOptions, mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Resource } from '../../src/databases/sql/index.ts'
import type { LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import { Gate } from './gate.support.ts'

export type Product = 'PostgreSQL' | 'MariaDB' | 'MySQL'

export type Row = Readonly<Record<string, unknown>>

type Query = (sql: string) => Promise<readonly Row[]>

/** A server of its own, which the application reaches through a gate. */
export interface Database {
  readonly product: Product
  readonly server: LocalServer
  readonly gate: Gate
  /** Through the gate. */
  readonly url: string
  readonly resource: Resource<unknown>
  /** A plain call of the application. */
  readonly query: Query
  /** Commits by itself, and bypasses the gate. */
  readonly direct: Query
  /** How many sessions wait for a lock at this moment. */
  lockWaits(): Promise<number>
  /** The names of the prepared branches. Each contains its txid. */
  prepared(): Promise<readonly string[]>
  close(): Promise<void>
}

export async function startDatabase(
  servers: LocalServers,
  product: Product,
  options: MysqlOptions,
  settings: Readonly<Record<string, string>> = {},
): Promise<Database> {
  const start = ({ PostgreSQL: 'startPostgres', MariaDB: 'startMariadb', MySQL: 'startMysql' } as const)[product]
  const server = await servers[start]({ settings })
  const gate = await Gate.before(server.port)
  const url = server.url().replace(`:${server.port}`, `:${gate.port}`)
  const { end, ...access } =
    product === 'PostgreSQL' ? overPg(url, server.url(), options) : overMysql2(url, server.url(), options, product)
  const close = async (): Promise<void> => {
    gate.open()
    await end()
    gate.close()
  }
  return { product, server, gate, url, ...access, close }
}

type Access = Pick<Database, 'resource' | 'query' | 'direct' | 'lockWaits' | 'prepared'> & { end(): Promise<unknown> }

function overPg(url: string, directUrl: string, { name }: MysqlOptions): Access {
  const open = (connectionString: string): pg.Pool => new pg.Pool({ connectionString, max: 20 }).on('error', () => {})
  const [pool, admin] = [open(url), open(directUrl)]
  const resource = postgres(pool, { name })
  const direct: Query = async (sql) => (await admin.query(sql)).rows
  return {
    resource,
    direct,
    query: async (sql) => (await resource.query(sql)).rows,
    lockWaits: async () => (await direct('SELECT DISTINCT pid FROM pg_locks WHERE NOT granted')).length,
    prepared: async () =>
      (await direct("SELECT gid FROM pg_prepared_xacts WHERE gid LIKE 'cdt%'")).map(({ gid }) => String(gid)),
    end: () => Promise.allSettled([pool.end(), admin.end()]),
  }
}

function overMysql2(url: string, directUrl: string, options: MysqlOptions, product: Product): Access {
  const open = (uri: string): mysql2.Pool => mysql2.createPool({ uri, connectionLimit: 20 })
  const [pool, admin] = [open(url), open(directUrl)]
  const resource = mysql(pool, options)
  const rowsOf = ([result]: [unknown, unknown]): readonly Row[] => (Array.isArray(result) ? result : [])
  const direct: Query = (sql) => admin.query(sql).then(rowsOf)
  // `information_schema.innodb_trx` may be out of date.
  const lockWaits = async (): Promise<number> => {
    if (product === 'MySQL')
      return (await direct('SELECT DISTINCT requesting_thread_id FROM performance_schema.data_lock_waits')).length
    // The text also describes the last deadlock, before its list of transactions.
    const status = String((await direct('SHOW ENGINE INNODB STATUS'))[0]?.Status)
    return status.slice(status.indexOf('\nTRANSACTIONS\n')).match(/^LOCK WAIT/gm)?.length ?? 0
  }
  return {
    resource,
    direct,
    query: (sql) => resource.query(sql).then(rowsOf),
    lockWaits,
    prepared: async () => (await direct('XA RECOVER')).map(({ data }) => String(data)),
    end: () => Promise.allSettled([pool.end(), admin.end()]),
  }
}
