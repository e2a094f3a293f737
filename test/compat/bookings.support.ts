import mysql2 from 'mysql2/promise'
import type pg from 'pg'
import { expect, onTestFinished } from 'vitest'
import { testPool, testServers } from '../support/fixtures.support.ts'
import { until } from '../support/waiting.support.ts'
import type { Settings } from './application.support.ts'

const CREATE_TABLE = 'CREATE TABLE bookings (txid varchar(36) PRIMARY KEY)'

/** The results after which a booking must not exist. */
const NOT_BOOKED = ['cancelled', 'TXN_ABORTED', 'COORDINATOR_UNAVAILABLE']
const EXPECTED_RESULTS = ['committed', 'TXN_OUTCOME_UNKNOWN', ...NOT_BOOKED]

/** The databases `flights` (PostgreSQL) and `hotels` (MariaDB), and the results that the applications received. */
export class Bookings {
  readonly urls: Settings['urls']
  readonly #flights: pg.Pool
  readonly #hotels: mysql2.Pool
  readonly #results: { readonly txid: string | undefined; readonly result: string }[] = []

  private constructor(urls: Settings['urls']) {
    this.urls = urls
    this.#flights = testPool({ connectionString: urls.flights })
    this.#hotels = mysql2.createPool(urls.hotels)
    onTestFinished(() => this.#hotels.end())
  }

  /** Starts both servers, which stop at the end of the test. */
  static async start(): Promise<Bookings> {
    const servers = testServers()
    const [flights, hotels] = await Promise.all([servers.startPostgres(), servers.startMariadb()])
    const bookings = new Bookings({ flights: flights.url(), hotels: hotels.url() })
    await Promise.all([bookings.#flights.query(CREATE_TABLE), bookings.#hotels.query(CREATE_TABLE)])
    return bookings
  }

  record(txid: string | undefined, result: string): void {
    this.#results.push({ txid, result })
  }

  async isPrepared(txid: string): Promise<boolean> {
    return (await this.#preparedBranches()).some((branch) => branch.includes(txid))
  }

  /** The names of the databases in which the transaction has committed. */
  async databasesWith(txid: string): Promise<readonly string[]> {
    return Object.entries(await this.#rows()).flatMap(([name, txids]) => (txids.has(txid) ? [name] : []))
  }

  /** Verifies that nothing stays prepared, and that both databases agree with each other and with every result. */
  async audit(): Promise<void> {
    await until('no branch is prepared', async () => (await this.#preparedBranches()).length === 0)
    const { flights, hotels } = await this.#rows()
    const partial = [...flights, ...hotels].filter((txid) => flights.has(txid) !== hotels.has(txid))
    expect(partial, 'bookings in only one database').toEqual([])
    const contradicted = this.#results.filter(({ txid = '', result }) =>
      flights.has(txid) ? NOT_BOOKED.includes(result) : result === 'committed',
    )
    expect(contradicted, 'results that the databases contradict').toEqual([])
    const unexpected = this.#results.filter(({ result }) => !EXPECTED_RESULTS.includes(result))
    expect(unexpected, 'errors that a restart does not explain').toEqual([])
  }

  async #preparedBranches(): Promise<readonly string[]> {
    return Object.values(await this.#column('SELECT gid FROM pg_prepared_xacts', 'XA RECOVER')).flat()
  }

  async #rows(): Promise<{ readonly flights: ReadonlySet<string>; readonly hotels: ReadonlySet<string> }> {
    const { flights, hotels } = await this.#column('SELECT txid FROM bookings', 'SELECT txid FROM bookings')
    return { flights: new Set(flights), hotels: new Set(hotels) }
  }

  /** Runs a query in each database. @returns the last column of each result */
  async #column(inFlights: string, inHotels: string): Promise<{ flights: string[]; hotels: string[] }> {
    const [{ rows }, [hotelRows]] = await Promise.all([this.#flights.query(inFlights), this.#hotels.query(inHotels)])
    const last = (row: object): string => String(Object.values(row).at(-1))
    return { flights: rows.map(last), hotels: (hotelRows as object[]).map(last) }
  }
}
