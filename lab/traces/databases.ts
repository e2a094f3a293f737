import { setTimeout as sleep } from 'node:timers/promises'
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import type { LinkTarget } from './link.ts'
import type { Scenario } from './scenario.ts'
import type { Database } from './trace.ts'

/** A database, and the test's own connection to it. */
export interface TestDatabase extends LinkTarget {
  readonly kind: 'postgres' | 'mysql'
  query(sql: string): Promise<readonly Record<string, unknown>[]>
}

export type Deployment = Readonly<Record<Database, TestDatabase>>

/** One PostgreSQL and one MariaDB. Each has a database that prepares, and one that can decide. */
export class Databases {
  readonly #servers = new LocalServers()
  readonly #pools: { end(): Promise<void> }[] = []

  async start(): Promise<Record<Scenario['decideIn'], Deployment>> {
    const [postgres, mariadb] = await Promise.all([this.#servers.startPostgres(), this.#servers.startMariadb()])
    const others = { hotels: await this.#postgres(postgres, 'hotels'), cars: await this.#mariadb(mariadb, 'cars') }
    return {
      PostgreSQL: { ...others, flights: await this.#postgres(postgres, 'flights') },
      MariaDB: { ...others, flights: await this.#mariadb(mariadb, 'flights') },
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#pools.map((pool) => pool.end()))
    await this.#servers.close()
  }

  async #postgres(server: LocalServer, name: string): Promise<TestDatabase> {
    const connect = (url: string): TestDatabase['query'] => {
      const pool = new pg.Pool({ connectionString: url, max: 1, idleTimeoutMillis: 0 }).on('error', () => {})
      this.#pools.push(pool)
      return async (sql) => (await pool.query(sql)).rows
    }
    await connect(server.url())(`CREATE DATABASE ${name}`)
    const query = connect(server.url(name))
    await query('CREATE TABLE bookings (id int PRIMARY KEY, seat int UNIQUE DEFERRABLE INITIALLY DEFERRED)')
    const terminate = async (port: number): Promise<void> =>
      void (await query(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE client_port = ${port}`))
    return { kind: 'postgres', url: server.url(name), query, terminate }
  }

  async #mariadb(server: LocalServer, name: string): Promise<TestDatabase> {
    const connect = (uri: string): TestDatabase['query'] => {
      const pool = mysql2.createPool({ uri, connectionLimit: 1 })
      this.#pools.push(pool)
      return async (sql) => (await pool.query(sql))[0] as Record<string, unknown>[]
    }
    await connect(server.url())(`CREATE DATABASE ${name}`)
    const query = connect(server.url(name))
    await query('CREATE TABLE bookings (id int PRIMARY KEY, seat int UNIQUE)')
    // A killed session gives its client no reason, so this is the same as a lost connection.
    return { kind: 'mysql', url: server.url(name), query, terminate: async () => {}, gate: () => detachmentGate(query) }
  }
}

/**
 * Avoids a race in MariaDB (seen in 10.11). A session that closes gives up its prepared branch first in the server, and then in InnoDB.
 * An XA COMMIT or XA ROLLBACK from another session that arrives in between reports success, but the branch stays prepared in InnoDB, and
 * XA RECOVER no longer lists it. The model rightly has no such step, so these statements are delayed until InnoDB has detached the branch.
 */
function detachmentGate(query: TestDatabase['query']): (request: Buffer) => Promise<void> {
  const isAttached = async (): Promise<boolean> =>
    /\(PREPARED\) \d+ sec(?! recovered)/.test(String((await query('SHOW ENGINE INNODB STATUS'))[0]?.Status))
  let own: string | undefined
  return async (request) => {
    const [, verb, xid] = /XA (START|COMMIT|ROLLBACK) ('[^']+','\d+')/.exec(request.toString('latin1')) ?? []
    if (verb === 'START') own = xid
    while (xid !== undefined && xid !== own && (await isAttached())) await sleep(20)
  }
}
