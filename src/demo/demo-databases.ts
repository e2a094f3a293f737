import type pg from 'pg'
import { CREATE_BANK } from './auditor/bank.ts'
import {
  type DatabaseEndpoints,
  type Databases,
  type DecideIn,
  type HotelsPool,
  openHotels,
  openPostgres,
} from './companies.ts'
import { findMariadb, type LocalServer, LocalServers } from './local-databases/index.ts'

/** Seats and rooms are created in blocks of this size, before the bookings need them. */
const BLOCK = 20_000
/** The limit of prepared branches in each database; more than the applications' concurrent bookings. */
const PREPARED_MAX = '256'

/** The databases of the demo: two real servers with their tables. */
export class DemoDatabases {
  readonly endpoints: DatabaseEndpoints
  /** The servers, by the names of their companies. */
  readonly servers: readonly (readonly [name: string, server: LocalServer])[]
  /** A description of each database in one line. */
  readonly described: readonly string[]
  readonly #servers: LocalServers
  readonly #flights: pg.Pool
  readonly #hotels: HotelsPool
  #blocks = 0

  private constructor(servers: LocalServers, flights: LocalServer, hotels: LocalServer, neverPrepares: boolean) {
    this.#servers = servers
    this.servers = [
      ['flights', flights],
      ['hotels', hotels],
    ]
    const role = neverPrepares ? '; decides, and can’t prepare' : ''
    this.described = [describe('flights', flights) + role, describe('hotels', hotels)]
    this.endpoints = {
      flights: flights.url(),
      hotels: { kind: hotels.kind === 'mariadb' ? 'mysql' : 'postgres', url: hotels.url() },
      cardsDatabase: flights.url('cards'),
      ticketsDatabase: flights.url('tickets'),
      insuranceDatabase: flights.url('insurance'),
    }
    this.#flights = openPostgres(this.endpoints.flights, 2)
    this.#hotels = openHotels(this.endpoints.hotels, 2)
  }

  /** Starts the servers and fills the tables. Takes a few seconds on a cold machine. */
  static async start(decideIn: DecideIn, progress: (line: string) => void, hasBank = false): Promise<DemoDatabases> {
    const servers = new LocalServers()
    try {
      const postgresOptions = { settings: { max_prepared_transactions: PREPARED_MAX, max_connections: '200' } }
      progress('starting PostgreSQL for flights')
      const flights = await servers.startPostgres({
        settings: {
          ...postgresOptions.settings,
          ...(decideIn === 'database' && !hasBank && { max_prepared_transactions: '0' }),
        },
      })
      const hotels = await startHotels(servers, postgresOptions, progress)
      const databases = new DemoDatabases(servers, flights, hotels, decideIn === 'database' && !hasBank)
      progress(decideIn === 'fleet' ? 'creating seats, rooms, tickets and policies' : 'creating seats and rooms')
      await databases.#createTables()
      if (hasBank) await databases.#createBank()
      if (decideIn === 'fleet') await databases.#createServiceDatabases()
      await databases.extendTo(0)
      return databases
    } catch (error) {
      await servers.close()
      throw error
    }
  }

  /** The demo's own connections. */
  get clients(): Databases {
    return { flights: this.#flights, hotels: this.#hotels }
  }

  /** Creates seats and rooms well beyond number `horizon`. @throws when a database is down; the next call continues */
  async extendTo(horizon: number): Promise<void> {
    while (this.#blocks * BLOCK < horizon + BLOCK) {
      const from = this.#blocks * BLOCK + 1
      await Promise.all([
        this.#flights.query('insert into seats select generate_series($1::int, $2::int) on conflict do nothing', [
          from,
          from + BLOCK - 1,
        ]),
        addRooms(this.#hotels, from, from + BLOCK - 1),
      ])
      this.#blocks++
    }
  }

  /** Creates a further database on the server of flights. @returns its URL */
  async createDatabase(name: string): Promise<string> {
    await this.#flights.query(`create database ${name}`)
    return this.servers[0]![1].url(name)
  }

  /** Stops the servers and removes their directories. */
  async stop(): Promise<void> {
    await Promise.allSettled([this.#flights.end(), this.#hotels.pool.end()])
    await this.#servers.close()
  }

  async #createTables(): Promise<void> {
    await this.#flights.query('create table seats (id int primary key, taken_by text)')
    await createRooms(this.#hotels)
  }

  async #createBank(): Promise<void> {
    const hotels: { query(sql: string): Promise<unknown> } = this.#hotels.pool
    for (const sql of CREATE_BANK) await Promise.all([this.#flights.query(sql), hotels.query(sql)])
  }

  /** They are on the same server as flights, but separate from it. */
  async #createServiceDatabases(): Promise<void> {
    await this.#flights.query('create database cards')
    await this.#flights.query('create database tickets')
    await this.#flights.query('create database insurance')
    await createIn(this.endpoints.cardsDatabase, [
      'create table charges (key text primary key, booking text not null, state text not null)',
    ])
    await createIn(this.endpoints.ticketsDatabase, [
      'create table tickets (gid text primary key, booking text not null, state text not null)',
    ])
    await createIn(this.endpoints.insuranceDatabase, [
      'create table offers (gid text primary key, booking text not null, premium int not null)',
      'create table policies (booking text not null, premium int not null)',
    ])
  }
}

function describe(company: string, { kind, port }: LocalServer): string {
  return `${company.padEnd(9)} ${kind === 'mariadb' ? 'MariaDB' : 'PostgreSQL'} on port ${port}`
}

async function startHotels(
  servers: LocalServers,
  postgresOptions: { readonly settings: Readonly<Record<string, string>> },
  progress: (line: string) => void,
): Promise<LocalServer> {
  if (findMariadb() !== undefined) {
    progress('starting MariaDB for hotels')
    return await servers.startMariadb({ settings: { 'max-connections': '200' } })
  }
  progress('mariadbd is not installed, so hotels uses a second PostgreSQL')
  return await servers.startPostgres(postgresOptions)
}

async function createIn(database: string, tables: readonly string[]): Promise<void> {
  const pool = openPostgres(database, 1)
  for (const table of tables) await pool.query(table)
  await pool.end()
}

async function createRooms(hotels: HotelsPool): Promise<void> {
  if (hotels.kind === 'postgres') await hotels.pool.query('create table rooms (id int primary key, taken_by text)')
  else
    await hotels.pool.query(
      'create table rooms (id int primary key, taken_by varchar(64), key (taken_by)) engine = InnoDB',
    )
}

async function addRooms(hotels: HotelsPool, from: number, to: number): Promise<void> {
  if (hotels.kind === 'postgres') {
    const sql = 'insert into rooms select generate_series($1::int, $2::int) on conflict do nothing'
    await hotels.pool.query(sql, [from, to])
    return
  }
  const ids = Array.from({ length: to - from + 1 }, (_, index) => [from + index])
  await hotels.pool.query('insert ignore into rooms (id) values ?', [ids])
}
