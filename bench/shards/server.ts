import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { parseGid, type Txid } from '../../src/base/index.ts'
import { ownBranches } from '../../src/databases/mysql/xa.ts'
import type { LocalServer } from '../../src/demo/local-databases/index.ts'
import type { Run } from '../lib/run.ts'
import { startMariadb, startPostgres } from '../lib/servers.ts'
import { ACCOUNTS, BALANCE } from './transfers.ts'

export const PRODUCTS = { postgres: 'PostgreSQL', mariadb: 'MariaDB' } as const
export type Kind = keyof typeof PRODUCTS

/** The databases of a server whose connections count. */
export type Scope = 'all' | 'tenants'

type Row = Readonly<Record<string, unknown>>

interface Session {
  query(sql: string): Promise<Row[]>
  end(): Promise<void>
}

export interface Branch {
  readonly txid: Txid
}

const TABLES = [
  'create table accounts (id int primary key, balance bigint not null)',
  'create table entries (txid varchar(40) primary key)',
]
const SETTINGS = {
  postgres: { max_connections: '200', max_prepared_transactions: '200' },
  mariadb: { max_connections: '200' },
}
/** For a thousand databases, which would take minutes to create otherwise. */
const NOT_DURABLE = {
  postgres: { fsync: 'off' },
  mariadb: { innodb_file_per_table: 'OFF', debug_no_sync: 'ON', innodb_flush_method: 'nosync' },
}

/** A database server, as its administrator sees it. It starts with one database, which has the server's name. */
export class Server {
  readonly name: string
  readonly kind: Kind
  readonly local: LocalServer
  /** The number of statements that `query` has sent. */
  ownStatements = 0
  #admin: Session | undefined

  private constructor(name: string, kind: Kind, local: LocalServer) {
    this.name = name
    this.kind = kind
    this.local = local
  }

  static async start(run: Run, name: string, kind: Kind, isDurable = true): Promise<Server> {
    const start = kind === 'postgres' ? startPostgres : startMariadb
    const server = new Server(name, kind, await start(run, { ...SETTINGS[kind], ...(!isDurable && NOT_DURABLE[kind]) }))
    run.defer(() => server.#disconnect())
    if (kind === 'postgres') {
      const accounts = `insert into accounts select id, ${BALANCE} from generate_series(0, ${ACCOUNTS - 1}) id`
      await server.queryIn('template1', ...TABLES, accounts, 'vacuum analyze accounts')
    }
    await server.createDatabase(name)
    return server
  }

  get url(): string {
    return this.local.url(this.name)
  }

  async query(sql: string): Promise<Row[]> {
    this.#admin ??= this.#connect(this.local.url())
    this.ownStatements += 1
    return this.#admin.query(sql)
  }

  /** @returns the rows of each statement */
  async queryIn(database: string, ...statements: readonly string[]): Promise<Row[][]> {
    const session = this.#connect(this.local.url(database))
    try {
      const results: Row[][] = []
      for (const statement of statements) results.push(await session.query(statement))
      return results
    } finally {
      await session.end()
    }
  }

  /** A database with accounts. */
  async createDatabase(name: string): Promise<void> {
    await this.query(`create database ${name}`)
    if (this.kind === 'postgres') return
    await this.queryIn(name, ...TABLES, `insert into accounts select seq, ${BALANCE} from seq_0_to_${ACCOUNTS - 1}`)
  }

  async createUser(name: string): Promise<void> {
    await this.query(`create user ${name} ${this.kind === 'postgres' ? 'superuser' : ''}`)
    if (this.kind === 'mariadb') await this.query(`grant all on *.* to ${name}`)
  }

  async prepared(): Promise<Branch[]> {
    const rows = await this.query(this.kind === 'postgres' ? 'select gid from pg_prepared_xacts' : 'xa recover')
    return this.kind === 'postgres' ? rows.map(({ gid }) => parseGid(String(gid))!) : ownBranches(rows as never)
  }

  /** The number of connections of each user, as the server counts them. */
  async connections(users: readonly string[], scope: Scope): Promise<number[]> {
    const rows = await this.query(
      this.kind === 'postgres'
        ? 'select usename as name, datname as db from pg_stat_activity'
        : 'select user as name, db from information_schema.processlist',
    )
    const counted = rows.filter(({ db }) => scope === 'all' || String(db).startsWith(`${this.name}_`))
    return users.map((user) => counted.filter(({ name }) => name === user).length)
  }

  /** SIGKILL. */
  async kill(): Promise<void> {
    await this.#disconnect()
    await this.local.kill()
  }

  async #disconnect(): Promise<void> {
    const admin = this.#admin
    this.#admin = undefined
    await admin?.end().catch(() => {})
  }

  #connect(url: string): Session {
    if (this.kind === 'postgres') {
      const pool = new pg.Pool({ connectionString: url, max: 1, idleTimeoutMillis: 0 }).on('error', () => {})
      return { query: async (sql) => (await pool.query(sql)).rows, end: () => pool.end() }
    }
    const pool = mysql2.createPool({ uri: url, connectionLimit: 1 })
    return { query: async (sql) => (await pool.query(sql))[0] as Row[], end: () => pool.end() }
  }
}
