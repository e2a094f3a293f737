import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { has } from '../../lab/support/base/tags.ts'
import { parseGid } from '../../src/base/index.ts'
import type { Concordat } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Resource } from '../../src/databases/sql/index.ts'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'

/** Accounts in each bank. */
export const ACCOUNTS = 64
const BALANCE = 1_000_000

/** The accounts of each bank at the start. */
export interface Opening {
  readonly accounts: number
  readonly balance: number
}

/** Where the databases are, for other processes. */
export interface BankUrls {
  readonly north: string
  readonly south: string
  /** MariaDB, where it is installed. */
  readonly east: string | undefined
}

/** One bank, whatever its database. */
export interface Bank {
  readonly name: string
  /** Books `delta` on an account, and notes under which transfer. */
  book(concordatTx: Enlisting, transfer: string, account: number, delta: number): Promise<void>
  /** The transfers that are booked here. */
  transfers(): Promise<readonly string[]>
  total(): Promise<number>
  /** The same within a transaction, which keeps all accounts from changing until it ends. */
  lockedTotal(concordatTx: Enlisting): Promise<number>
  /** Gids of ours that are prepared here. */
  prepared(): Promise<readonly string[]>
  readonly resource: Resource<unknown>
  close(): Promise<void>
}

type Enlisting = Parameters<Parameters<Concordat['transaction']>[1]>[0]

/** Real databases with money in them: two PostgreSQL servers, and MariaDB where it is installed. */
export class Banks {
  readonly urls: BankUrls
  readonly banks: readonly Bank[]
  /** By the banks' names. */
  readonly servers: ReadonlyMap<string, LocalServer>
  readonly totalAtStart: number
  readonly #servers: LocalServers

  private constructor(servers: LocalServers, byName: Banks['servers'], urls: BankUrls, { accounts, balance }: Opening) {
    this.#servers = servers
    this.servers = byName
    this.urls = urls
    this.banks = openBanks(urls)
    this.totalAtStart = this.banks.length * accounts * balance
  }

  static async start(opening: Opening = { accounts: ACCOUNTS, balance: BALANCE }): Promise<Banks> {
    const servers = new LocalServers()
    try {
      const [north, south, east] = await Promise.all([
        servers.startPostgres(),
        servers.startPostgres(),
        has('mariadb') ? servers.startMariadb() : undefined,
      ])
      const urls = { north: north.url(), south: south.url(), east: east?.url() }
      await Promise.all([
        ...[urls.north, urls.south].map((url) => fillPostgres(url, opening)),
        urls.east === undefined ? undefined : fillMariadb(urls.east, opening),
      ])
      const byName = Object.entries({ north, south, ...(east !== undefined && { east }) })
      return new Banks(servers, new Map(byName), urls, opening)
    } catch (error) {
      await servers.close()
      throw error
    }
  }

  /** The configuration of the coordinators' resolver. */
  get configured(): { name: string; kind: 'postgres' | 'mysql'; url: string; witness?: boolean }[] {
    const { north, south, east } = this.urls
    return [
      { name: 'north', kind: 'postgres', url: north },
      { name: 'south', kind: 'postgres', url: south },
      ...(east === undefined ? [] : [{ name: 'east', kind: 'mysql' as const, url: east, witness: true }]),
    ]
  }

  /** Gids that are prepared anywhere. */
  async prepared(): Promise<readonly string[]> {
    return (await Promise.all(this.banks.map((bank) => bank.prepared()))).flat()
  }

  /** Which banks have booked this transfer. */
  async bookedIn(transfer: string): Promise<readonly string[]> {
    const found = await Promise.all(
      this.banks.map(async (bank) => ((await bank.transfers()).includes(transfer) ? bank.name : '')),
    )
    return found.filter((name) => name !== '')
  }

  /** All money of all banks: the same before and after, whatever happens between. */
  async total(): Promise<number> {
    const totals = await Promise.all(this.banks.map((bank) => bank.total()))
    return totals.reduce((sum, each) => sum + each, 0)
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.banks.map((bank) => bank.close()))
    await this.#servers.close()
  }
}

/** The banks at these databases, each with a pool of this process's own. */
export function openBanks({ north, south, east }: BankUrls): readonly Bank[] {
  return [
    postgresBank('north', north),
    postgresBank('south', south),
    ...(east === undefined ? [] : [mariadbBank('east', east)]),
  ]
}

async function fillPostgres(url: string, { accounts, balance }: Opening): Promise<void> {
  const client = new pg.Client(url)
  await client.connect()
  await client.query(
    `create table accounts (id int primary key, balance bigint not null check (balance >= 0));
     create table transfers (id text primary key);
     insert into accounts select id, ${balance} from generate_series(0, ${accounts - 1}) id`,
  )
  await client.end()
}

async function fillMariadb(url: string, { accounts, balance }: Opening): Promise<void> {
  const connection = await mysql2.createConnection(url)
  await connection.query(
    'create table accounts (id int primary key, balance bigint not null check (balance >= 0)) engine = InnoDB',
  )
  await connection.query('create table transfers (id varchar(80) primary key) engine = InnoDB')
  const rows = Array.from({ length: accounts }, (_, id) => [id, balance])
  await connection.query('insert into accounts values ?', [rows])
  await connection.end()
}

function postgresBank(name: string, url: string): Bank {
  const pool = new pg.Pool({ connectionString: url, max: 24 })
  pool.on('error', () => {})
  const resource = postgres(pool, { name })
  return {
    name,
    resource,
    async book(tx, transfer, account, delta) {
      const session = await tx.enlist(resource)
      await session.query('insert into transfers values ($1)', [transfer])
      await session.query('update accounts set balance = balance + $2 where id = $1', [account, delta])
    },
    async transfers() {
      return (await pool.query<{ id: string }>('select id from transfers')).rows.map(({ id }) => id)
    },
    async total() {
      return sumOf((await pool.query('select balance from accounts')).rows)
    },
    async lockedTotal(tx) {
      const session = await tx.enlist(resource)
      return sumOf((await session.query('select balance from accounts order by id for share')).rows)
    },
    async prepared() {
      const { rows } = await pool.query<{ gid: string }>('select gid from pg_prepared_xacts')
      return rows.filter(({ gid }) => parseGid(gid) !== undefined).map(({ gid }) => gid)
    },
    close: () => pool.end(),
  }
}

function mariadbBank(name: string, url: string): Bank {
  const pool = mysql2.createPool({ uri: url, connectionLimit: 24 })
  const resource = mysql(pool, { name, witness: true })
  return {
    name,
    resource,
    async book(tx, transfer, account, delta) {
      const session = await tx.enlist(resource)
      await session.query('insert into transfers values (?)', [transfer])
      await session.query('update accounts set balance = balance + ? where id = ?', [delta, account])
    },
    async transfers() {
      const [rows] = await pool.query('select id from transfers')
      return (rows as { id: string }[]).map(({ id }) => id)
    },
    async total() {
      return sumOf((await pool.query('select balance from accounts'))[0])
    },
    async lockedTotal(tx) {
      const session = await tx.enlist(resource)
      return sumOf((await session.query('select balance from accounts order by id lock in share mode'))[0])
    },
    async prepared() {
      const [rows] = await pool.query('xa recover')
      return (rows as { data: Buffer | string }[]).map(({ data }) => String(data))
    },
    close: () => pool.end(),
  }
}

function sumOf(rows: unknown): number {
  return (rows as { balance: unknown }[]).reduce((sum, { balance }) => sum + Number(balance), 0)
}
