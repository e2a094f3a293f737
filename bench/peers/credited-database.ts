import mysql2 from 'mysql2/promise'
import type pg from 'pg'
import type * as mysqlModule from '../../src/databases/mysql/index.ts'
import type * as postgresModule from '../../src/databases/postgres/index.ts'
import type { Resource } from '../../src/databases/sql/index.ts'
import { credit, MARIADB_CREDIT, openPool } from '../lib/accounts.ts'
import { built } from '../lib/built.ts'

/** The database that a transfer credits: PostgreSQL through `pg`, or MariaDB through `mysql2`. */
export interface CreditedDatabase {
  /** A session for a hand-written transfer. */
  connect(): Promise<Session>
  /** The same pool for Concordat. */
  participant(): Promise<{ readonly resource: Resource<unknown>; credit(account: number): Promise<unknown> }>
}

interface Session {
  /** Begins a transaction that a plain COMMIT ends. */
  begin(): Promise<unknown>
  commit(): Promise<unknown>
  beginBranch(gid: string): Promise<unknown>
  prepare(gid: string): Promise<unknown>
  commitPrepared(gid: string): Promise<unknown>
  credit(account: number): Promise<unknown>
  release(): void
}

export function openCredited(url: string, sessions: number): CreditedDatabase {
  return url.startsWith('mysql:') ? openMariadb(url, sessions) : creditedPostgres(openPool(url, sessions))
}

export function creditedPostgres(pool: pg.Pool): CreditedDatabase {
  return {
    connect: () =>
      pool.connect().then((client) => ({
        begin: () => client.query('BEGIN'),
        commit: () => client.query('COMMIT'),
        beginBranch: () => client.query('BEGIN'),
        prepare: (gid) => client.query(`PREPARE TRANSACTION '${gid}'`),
        commitPrepared: (gid) => client.query(`COMMIT PREPARED '${gid}'`),
        credit: (account) => client.query(credit(account)),
        release: () => client.release(),
      })),
    async participant() {
      const { postgres } = await built<typeof postgresModule>('databases/postgres')
      const resource = postgres(pool, { name: 'right' })
      return { resource, credit: (account) => resource.query(credit(account)) }
    },
  }
}

function openMariadb(uri: string, sessions: number): CreditedDatabase {
  const pool = mysql2.createPool({ uri, connectionLimit: sessions })
  return {
    connect: () =>
      pool.getConnection().then((connection) => ({
        begin: () => connection.query('BEGIN'),
        commit: () => connection.query('COMMIT'),
        beginBranch: (gid) => connection.query(`XA START '${gid}'`),
        prepare: (gid) => connection.query(`XA END '${gid}'`).then(() => connection.query(`XA PREPARE '${gid}'`)),
        commitPrepared: (gid) => connection.query(`XA COMMIT '${gid}'`),
        credit: (account) => connection.query(MARIADB_CREDIT, [account]),
        release: () => connection.release(),
      })),
    async participant() {
      const { mysql } = await built<typeof mysqlModule>('databases/mysql')
      const resource = mysql(pool, { name: 'right' })
      return { resource, credit: (account) => resource.query(MARIADB_CREDIT, [account]) }
    },
  }
}
