import type pg from 'pg'
import { expect } from 'vitest'
import { testPool } from '../support/fixtures.support.ts'
import { until } from '../support/waiting.support.ts'
import type { Bookings } from './bookings.support.ts'
import { buildOf, type Release } from './releases.support.ts'

/** `counters` numbers the messages of each key in commit order. `broker` has what was published, and `handled` what was processed. */
const CREATE_TABLES = `
  CREATE TABLE counters (key text PRIMARY KEY, number int);
  CREATE TABLE broker (position serial, id text, key text, body json, publisher text, is_early boolean);
  CREATE TABLE handled (sequence serial, position int, txid text, key text, number int)`

/** The messages that announce the bookings, in tables of the database `flights`. */
export class Messages {
  readonly #pool: pg.Pool

  private constructor(pool: pg.Pool) {
    this.#pool = pool
  }

  static async create({ urls }: Bookings): Promise<Messages> {
    const pool = testPool({ connectionString: urls.flights })
    await pool.query(CREATE_TABLES)
    return new Messages(pool)
  }

  /** Waits until a replica has handled the message of this booking. */
  async handled(txid: string): Promise<void> {
    const find = () => this.#rows('SELECT FROM handled WHERE txid = $1', [txid])
    await until(`the message of ${txid} is handled`, async () => (await find()).length > 0)
  }

  /** Whether a replica of `publisher` has published a message that one of `sender` stored. */
  async hasCrossed(sender: Release, publisher: Release): Promise<boolean> {
    const versions = [buildOf(sender).version, buildOf(publisher).version]
    return (await this.#rows("SELECT FROM broker WHERE body->>'sender' = $1 AND publisher = $2", versions)).length > 0
  }

  /** Verifies that the message of each booking, and no other, was handled once and in order. The bookings must be paused. */
  async audit(): Promise<void> {
    const missing = () => this.#rows('SELECT txid FROM bookings EXCEPT SELECT txid FROM handled')
    await until('the message of each booking is handled', async () => (await missing()).length === 0)
    const extra = await this.#rows('SELECT txid FROM handled EXCEPT ALL SELECT txid FROM bookings')
    expect(extra, 'messages that were handled twice, or have no booking').toEqual([])
    const misplaced = await this.#rows(`
      SELECT * FROM (SELECT key, number, row_number() OVER (PARTITION BY key ORDER BY sequence) AS place FROM handled) AS placed
      WHERE place <> number`)
    expect(misplaced, 'messages that were handled out of order').toEqual([])
    const early = await this.#rows('SELECT body FROM broker WHERE is_early')
    expect(early, 'messages that were published before MariaDB had committed').toEqual([])
  }

  async #rows(sql: string, values: string[] = []): Promise<readonly object[]> {
    return (await this.#pool.query(sql, values)).rows
  }
}
