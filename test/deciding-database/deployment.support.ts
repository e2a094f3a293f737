import mysql2 from 'mysql2/promise'
import pg from 'pg'
import postgresJs from 'postgres'
import { onTestFinished } from 'vitest'
import { describeEach, perDialect, tagsOf } from '../../lab/support/base/tags.ts'
import { type Clock, systemClock } from '../../src/base/index.ts'
import { Concordat, type DecidingDatabaseOptions } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Resource } from '../../src/databases/sql/index.ts'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'

export type Driver = 'pg' | 'postgres.js' | 'MariaDB' | 'MySQL'

/** Those of the deciding database. */
export const DRIVERS: readonly Driver[] = ['pg', 'postgres.js', 'MariaDB', 'MySQL']

/** Runs a suite with each driver of the deciding database. @param quick those that `npm test` tries */
export function eachDriver(quick: readonly Driver[] = []) {
  return describeEach(DRIVERS, (driver) => tagsOf(driver, quick.includes(driver)))
}

/** The same for a suite that CI runs with one driver of each SQL dialect. */
export function eachDialect() {
  return describeEach(DRIVERS, (driver) => perDialect(driver))
}

export function isPostgres(driver: Driver): boolean {
  return driver === 'pg' || driver === 'postgres.js'
}

export interface Database {
  readonly resource: Resource<unknown>
  /** Runs a statement as the application does: in the transaction around the call. */
  query(sql: string): Promise<Record<string, unknown>[]>
  /** Inserts a booking. The id is a parameter, so `pg` sends BEGIN together with it. */
  book(id: number): Promise<unknown>
}

const BOOK = 'INSERT INTO bookings (id) VALUES'

/** A pool that is closed at the end of the test. */
export function connect(driver: Driver, url: string, name: string, max = 4): Database {
  if (driver === 'pg') {
    const pool = new pg.Pool({ connectionString: url, max }).on('error', () => {})
    onTestFinished(() => pool.end())
    const resource = postgres(pool, { name })
    return {
      resource,
      query: async (sql) => (await resource.query(sql)).rows,
      book: (id) => resource.query(`${BOOK} ($1)`, [id]),
    }
  }
  if (driver === 'postgres.js') {
    const pool = postgresJs(url, { max, onnotice: () => {} })
    onTestFinished(() => pool.end({ timeout: 1 }))
    const resource = postgres(pool, { name })
    return {
      resource,
      query: async (sql) => resource.sql.unsafe(sql),
      book: async (id) => resource.sql.unsafe(`${BOOK} ($1)`, [id]),
    }
  }
  const pool = mysql2.createPool({ uri: url, connectionLimit: max })
  onTestFinished(() => pool.end().catch(() => {}))
  const resource = mysql(pool, { name })
  return {
    resource,
    query: async (sql) => (await resource.query(sql))[0] as Record<string, unknown>[],
    book: (id) => resource.query(`${BOOK} (?)`, [id]),
  }
}

/** The servers of one test file. A deciding PostgreSQL has its default settings, so it can't prepare. */
export class Servers {
  readonly #servers = new LocalServers()
  readonly #started = new Map<string, Promise<LocalServer>>()
  #databases = 0

  close(): Promise<void> {
    return this.#servers.close()
  }

  deciding(driver: Driver): Promise<LocalServer> {
    if (driver === 'MariaDB') return this.#once(driver, () => this.#servers.startMariadb())
    if (driver === 'MySQL') return this.#once(driver, () => this.#servers.startMysql())
    return this.#once('managed', () => this.#servers.startPostgres({ settings: { max_prepared_transactions: '0' } }))
  }

  preparing(): Promise<LocalServer> {
    return this.#once('preparing', () => this.#servers.startPostgres())
  }

  /** A new database with an empty table `bookings`. @returns its URL */
  async database(driver: Driver, server: LocalServer): Promise<string> {
    const name = `database_${++this.#databases}`
    await connect(driver, server.url(), 'admin').query(`CREATE DATABASE ${name}`)
    await connect(driver, server.url(name), 'admin').query('CREATE TABLE bookings (id int PRIMARY KEY, guest int)')
    return server.url(name)
  }

  async deployment(driver: Driver): Promise<Deployment> {
    const [deciding, preparing] = await Promise.all([this.deciding(driver), this.preparing()])
    return new Deployment(driver, await this.database(driver, deciding), await this.database('pg', preparing))
  }

  #once(key: string, start: () => Promise<LocalServer>): Promise<LocalServer> {
    const server = this.#started.get(key) ?? start()
    this.#started.set(key, server)
    return server
  }
}

export interface Replica {
  readonly concordat: Concordat
  readonly flights: Database
  readonly hotels: Database
  /** What it logged as a warning. */
  readonly warnings: readonly string[]
  /** Inserts a row with this id in both databases. @returns the txid */
  book(id: number): Promise<string>
}

export type ReplicaOptions = Partial<DecidingDatabaseOptions> & {
  readonly flightsUrl?: string
  readonly hotelsUrl?: string
  readonly max?: number
  readonly clock?: Clock
}

/** An application with two databases: `flights` decides, and `hotels` is a PostgreSQL that prepares. */
export class Deployment {
  readonly driver: Driver
  readonly flightsUrl: string
  readonly hotelsUrl: string
  /** For the test's own statements. */
  readonly flights: Database
  readonly hotels: Database

  constructor(driver: Driver, flightsUrl: string, hotelsUrl: string) {
    this.driver = driver
    this.flightsUrl = flightsUrl
    this.hotelsUrl = hotelsUrl
    this.flights = connect(driver, flightsUrl, 'flights')
    this.hotels = connect('pg', hotelsUrl, 'hotels')
  }

  replica({
    flightsUrl = this.flightsUrl,
    hotelsUrl = this.hotelsUrl,
    max,
    clock = systemClock,
    ...options
  }: ReplicaOptions = {}): Replica {
    const flights = connect(this.driver, flightsUrl, 'flights', max)
    const hotels = connect('pg', hotelsUrl, 'hotels', max)
    const warnings: string[] = []
    const logger = {
      debug() {},
      info() {},
      error() {},
      warn: (_: object, message: string) => void warnings.push(message),
    }
    const resources = [flights.resource, hotels.resource]
    const deciding: DecidingDatabaseOptions = {
      decideIn: flights.resource,
      resources,
      create: true,
      logger,
      closeTimeoutMs: 1_000,
      ...options,
    }
    const concordat = new Concordat(deciding, undefined, { clock })
    onTestFinished(() => concordat.close())
    const book = (id: number): Promise<string> =>
      concordat.transaction(async ({ txid }) => {
        for (const database of [hotels, flights]) await database.book(id)
        return txid
      })
    return { concordat, flights, hotels, warnings, book }
  }

  /** The ids in `flights` and in `hotels`. */
  bookings(): Promise<number[][]> {
    const ids = async ({ query }: Database) =>
      (await query('SELECT id FROM bookings ORDER BY id')).map(({ id }) => Number(id))
    return Promise.all([this.flights, this.hotels].map(ids))
  }

  async decisions(): Promise<readonly ('commit' | 'abort')[]> {
    const rows = await this.flights.query('SELECT committed FROM concordat_decision ORDER BY txid')
    return rows.map(({ committed }) => (Number(committed) === 1 ? 'commit' : 'abort'))
  }

  async prepared(): Promise<number> {
    return (await this.hotels.resource.inDoubt.list()).length
  }

  /** Leaves a prepared booking in `hotels`, as a dead application does. */
  async leavePrepared(txid: string, id: number): Promise<void> {
    await this.hotels.query(
      `BEGIN; INSERT INTO bookings (id) VALUES (${id}); PREPARE TRANSACTION 'cdt_decide-in_${txid}_9'`,
    )
  }
}

/** A txid that the replica has claimed and not used. */
export function claimedTxid({ concordat, flights }: Replica): Promise<string> {
  return concordat.transaction(async ({ txid }) => {
    await flights.query('SELECT 1')
    return txid
  })
}
