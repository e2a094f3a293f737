import mysql2 from 'mysql2/promise'
import pg from 'pg'
import postgresJs from 'postgres'
import { onTestFinished, test, vi } from 'vitest'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import {
  Concordat,
  type DecidingDatabaseOptions,
  type Transaction,
  type TransactionOptions,
} from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Resource } from '../../src/databases/sql/index.ts'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { isMysql, type PoolSettings } from '../tables/servers.support.ts'

export const DRIVERS = ['pg', 'pg without internals', 'postgres.js', 'MariaDB', 'MySQL'] as const
export type Driver = (typeof DRIVERS)[number]

export function isPostgres(driver: Driver): boolean {
  return driver === 'pg without internals' || !isMysql(driver)
}

/** Tries one case, which the seed and the driver choose. The long run tries all. */
export function testSome<Case>(driver: Driver, cases: readonly Case[]) {
  const first = SEED + DRIVERS.indexOf(driver)
  const chosen = Array.from({ length: amount(1, cases.length) }, (_, at) => ({
    each: cases[(first + at) % cases.length]!,
  }))
  return (title: string, body: (each: Case) => Promise<void>): void =>
    test.for(chosen)(`${title}: case %#`, ({ each }) => body(each))
}

export interface Database {
  readonly resource: Resource<unknown>
  /** Runs a statement as the application does: in the transaction around the call. */
  query(sql: string): Promise<Record<string, unknown>[]>
  /** Inserts a booking. Nothing but a key prevents a second one with the same id. */
  book(id: number): Promise<unknown>
  /** Runs `work` in a nested transaction of the driver's own, and rolls that back. */
  rollBack(work: (query: (sql: string) => Promise<unknown>) => Promise<unknown>): Promise<unknown>
}

/** A schema, or a database of MySQL, with the table `bookings`. */
export interface Place {
  readonly url: string
  readonly schema: string
}

const BOOK = 'INSERT INTO bookings (id) VALUES'

/** A pool that is closed at the end of the test. */
export function connect(driver: Driver, { url, schema }: Place, name: string, settings: PoolSettings = {}): Database {
  const { max = 4, options = {}, onConnect } = settings
  if (driver === 'postgres.js') {
    const connection = { search_path: schema, ...(options as { connection?: object }).connection }
    const pool = postgresJs(url, { max, onnotice: () => {}, ...options, connection })
    onTestFinished(() => pool.end({ timeout: 1 }))
    const resource = postgres(pool, { name })
    const undo = new Error('undo')
    return {
      resource,
      query: async (sql) => [...(await resource.sql.unsafe(sql))],
      book: async (id) => resource.sql.unsafe(`${BOOK} ($1)`, [id]),
      rollBack: (work) =>
        resource.sql
          .begin((trx) => work(async (sql) => trx.unsafe(sql)).then(() => Promise.reject(undo)))
          .catch((error) => error === undo || Promise.reject(error)),
    }
  }
  if (isPostgres(driver)) {
    const prepare = onConnect === undefined ? {} : { onConnect: (client: pg.ClientBase) => client.query(onConnect) }
    const pool = new pg.Pool({
      connectionString: url,
      max,
      options: `-c search_path=${schema}`,
      ...prepare,
      ...options,
    })
    onTestFinished(() => pool.end())
    const resource = postgres(
      pool.on('error', () => {}),
      { name },
    )
    return {
      resource,
      query: async (sql) => (await resource.query(sql)).rows,
      book: (id) => resource.query(`${BOOK} ($1)`, [id]),
      rollBack: async (work) => rollBackIn(await resource.pool.connect(), work),
    }
  }
  const pool = mysql2.createPool({ uri: url, connectionLimit: max, ...options })
  if (onConnect !== undefined) pool.pool.on('connection', (connection) => connection.query(onConnect))
  onTestFinished(() => pool.end().catch(() => {}))
  const resource = mysql(pool, { name })
  return {
    resource,
    query: async (sql) => (await resource.query(sql))[0] as Record<string, unknown>[],
    book: (id) => resource.query(`${BOOK} (?)`, [id]),
    rollBack: async (work) => rollBackIn(await resource.pool.getConnection(), work),
  }
}

async function rollBackIn(
  connection: { query(sql: string): Promise<unknown>; release(): void },
  work: Parameters<Database['rollBack']>[0],
): Promise<void> {
  await connection.query('START TRANSACTION')
  await work((sql) => connection.query(sql))
  await connection.query('ROLLBACK')
  connection.release()
}

/** The servers of one test file. */
export class Servers {
  readonly #servers = new LocalServers()
  readonly #started = new Map<string, Promise<LocalServer>>()
  #schemas = 0

  close(): Promise<void> {
    return this.#servers.close()
  }

  /** @param database of PostgreSQL */
  async place(driver: Driver, database: 'flights' | 'hotels' = 'flights'): Promise<Place> {
    const server = await this.#server(isPostgres(driver) ? 'PostgreSQL' : driver)
    const schema = `schema_${++this.#schemas}`
    const url = server.url(isPostgres(driver) ? database : undefined)
    const admin = connect(isPostgres(driver) ? 'pg' : driver, { url, schema }, 'admin')
    await admin.query(`CREATE SCHEMA ${schema}`)
    await admin.query(`CREATE TABLE ${schema}.bookings (id int)`)
    return { url: isPostgres(driver) ? url : server.url(schema), schema }
  }

  async shop(driver: Driver): Promise<Shop> {
    if (driver === 'pg without internals') {
      vi.stubEnv('CONCORDAT_DRIVER_INTERNALS', 'off')
      onTestFinished(() => void vi.unstubAllEnvs())
    }
    return new Shop(driver, await this.place(driver), await this.place('pg', 'hotels'))
  }

  #server(product: string): Promise<LocalServer> {
    const start = async (): Promise<LocalServer> => {
      if (product !== 'PostgreSQL')
        return product === 'MySQL' ? this.#servers.startMysql() : this.#servers.startMariadb()
      const server = await this.#servers.startPostgres()
      const admin = connect('pg', { url: server.url(), schema: 'public' }, 'admin')
      for (const database of ['flights', 'hotels']) await admin.query(`CREATE DATABASE ${database}`)
      return server
    }
    const server = this.#started.get(product) ?? start()
    this.#started.set(product, server)
    return server
  }
}

/** `alone`: `flights` is the only database. `deciding`: it decides. `embedded`: it prepares. */
export const MODES = ['alone', 'deciding', 'embedded'] as const
export type Mode = (typeof MODES)[number]

export interface ReplicaOptions extends Partial<DecidingDatabaseOptions> {
  readonly pool?: PoolSettings
  readonly flightsUrl?: string
  readonly hotelsUrl?: string
}

export interface Replica {
  readonly concordat: Concordat
  readonly flights: Database
  readonly hotels: Database
  /** Books in each database of the mode, runs `more`, and returns the txid. */
  book(options: TransactionOptions, id: number, more?: (tx: Transaction) => unknown): Promise<string>
}

/** An application whose keys are in `flights`. `hotels` is a PostgreSQL. */
export class Shop {
  /** How often a callback of `book` has begun. */
  runs = 0
  readonly driver: Driver
  readonly flightsPlace: Place
  readonly hotelsPlace: Place
  /** For the test's own statements. */
  readonly flights: Database
  readonly hotels: Database

  constructor(driver: Driver, flights: Place, hotels: Place) {
    this.driver = driver
    this.flightsPlace = flights
    this.hotelsPlace = hotels
    this.flights = connect(driver, flights, 'flights')
    this.hotels = connect('pg', hotels, 'hotels')
  }

  async replica(mode: Mode, { pool, flightsUrl, hotelsUrl, ...options }: ReplicaOptions = {}): Promise<Replica> {
    const flights = connect(
      this.driver,
      { ...this.flightsPlace, url: flightsUrl ?? this.flightsPlace.url },
      'flights',
      pool,
    )
    const hotels = connect('pg', { ...this.hotelsPlace, url: hotelsUrl ?? this.hotelsPlace.url }, 'hotels')
    const used = mode === 'alone' ? [flights] : [flights, hotels]
    // Only a test that sets a deadline may depend on one.
    const common = { timeoutMs: 600_000, resources: used.map(({ resource }) => resource) }
    const keys = { home: flights.resource, create: true }
    const concordat = await (mode === 'embedded'
      ? Concordat.embedded({ ...common, data: testFolder(), keys })
      : new Concordat({ ...common, decideIn: flights.resource, create: true, ...options }))
    onTestFinished(() => concordat.close())
    const book: Replica['book'] = (call, id, more) =>
      concordat.transaction({ scope: 'test', ...call }, async (tx) => {
        this.runs += 1
        for (const database of used) await database.book(id)
        await more?.(tx)
        return tx.txid
      })
    return { concordat, flights, hotels, book }
  }

  /** The ids in `flights` and in `hotels`. */
  bookings(): Promise<number[][]> {
    return Promise.all([this.flights, this.hotels].map(idsIn))
  }

  async keys(): Promise<number> {
    return (await this.flights.query('SELECT id FROM concordat_key')).length
  }
}

export async function idsIn({ query }: Database): Promise<number[]> {
  return (await query('SELECT id FROM bookings ORDER BY id')).map(({ id }) => Number(id))
}

/** What `Shop.bookings` returns if each id was booked once. */
export function booked(mode: Mode, ...ids: readonly number[]): readonly (readonly number[])[] {
  return [ids, mode === 'alone' ? [] : ids]
}

/** A point in a callback at which it waits for the test. */
export function gate(): { readonly reached: Promise<void>; pass(): Promise<void>; open(): void; fail(): void } {
  let arrive = (): void => {}
  let leave = (_error?: Error): void => {}
  const reached = new Promise<void>((resolve) => (arrive = resolve))
  const opened = new Promise<void>((resolve, reject) => (leave = (error) => (error ? reject(error) : resolve())))
  onTestFinished(() => leave())
  const pass = (): Promise<void> => {
    arrive()
    return opened
  }
  return { reached, pass, open: () => leave(), fail: () => leave(new Error('the callback failed')) }
}
