import type { Concordat } from '../client/index.ts'
import type { Resource } from '../resources/index.ts'
import {
  ApplicationTables,
  columnsOf,
  type Frequent,
  frequent,
  MISSED_MS,
  nowOf,
  quoted,
  type Send,
  sessionOf,
} from '../tables/index.ts'
import { MessageTablesError } from './errors.ts'
import type { WaitingMessage } from './message.ts'

const VERSION = 1
/** The rows of one INSERT. So many of the largest messages stay below MariaDB's default `max_allowed_packet`, even when escaped. */
const ROWS_MAX = 25
const KEYS_MAX = 1_000

/** A message with its place in the table. */
export interface WaitingRow {
  readonly number: number
  readonly message: WaitingMessage
}

/**
 * The messages that wait to be published.
 *
 * 1. A message's row is written in the transaction that sends it, so both are there, or neither.
 * 2. A transaction that sends with a key holds a lock on the key until it has committed. So messages of a key have rising numbers in the
 *    order of their commits, and none becomes visible before an earlier one.
 * 3. One process publishes at a time: the one whose lease has not run out. If a replaced one goes on, it only repeats messages: both
 *    publish the oldest first, and delete only what the broker has confirmed.
 */
export class OutboxTable extends ApplicationTables {
  readonly #table: string
  readonly #keys: string
  readonly #meta: string
  readonly #now: string
  readonly #session: string
  readonly #lockKey: Frequent
  /** For one row, for two, and so on. */
  readonly #inserts: readonly Frequent[]

  constructor(concordat: Concordat, resource: Resource<unknown>, name: string) {
    const { kind } = resource
    const [table, keys, meta] = ['', '_key', '_meta'].map((suffix) => quoted(kind, `${name}${suffix}`)) as [
      string,
      string,
      string,
    ]
    const { short, id, long, serial, end } = columnsOf(kind)
    super(concordat, resource, {
      what: 'outbox',
      meta,
      version: VERSION,
      error: (message, options) => new MessageTablesError(message, options),
      schema: [
        `CREATE TABLE IF NOT EXISTS ${table} (
  number ${serial} PRIMARY KEY,
  id ${short} NOT NULL,
  topic ${short} NOT NULL,
  message_key ${id},
  body ${long} NOT NULL,
  headers ${long} NOT NULL
${end}`,
        `CREATE TABLE IF NOT EXISTS ${keys} (
  message_key ${id} NOT NULL PRIMARY KEY,
  uses bigint NOT NULL
${end}`,
        `CREATE TABLE IF NOT EXISTS ${meta} (
  one smallint NOT NULL PRIMARY KEY,
  version integer NOT NULL,
  publisher ${short},
  until_ms bigint
${end}`,
      ],
    })
    this.#table = table
    this.#keys = keys
    this.#meta = meta
    this.#now = nowOf(kind)
    this.#session = sessionOf(kind)
    const again = kind === 'postgres' ? 'ON CONFLICT (message_key) DO UPDATE SET' : 'ON DUPLICATE KEY UPDATE'
    this.#lockKey = frequent(`INSERT INTO ${keys} (message_key, uses) VALUES (?, 1) ${again} uses = ${keys}.uses + 1`)
    const insert = `INSERT INTO ${table} (id, topic, message_key, body, headers) VALUES (?, ?, ?, ?, ?)`
    this.#inserts = Array.from({ length: ROWS_MAX }, (_, more) => frequent(insert + ', (?, ?, ?, ?, ?)'.repeat(more)))
  }

  async add(send: Send, messages: readonly WaitingMessage[]): Promise<void> {
    // Sorted, so that two calls with the same keys can't deadlock.
    for (const key of new Set(messages.flatMap(({ key }) => key ?? []).sort())) await send(this.#lockKey, key)
    for (let from = 0; from < messages.length; from += ROWS_MAX) {
      const rows = messages.slice(from, from + ROWS_MAX)
      const values = rows.flatMap(({ id, topic, key, body, headers }) => [
        id,
        topic,
        key ?? null,
        body,
        JSON.stringify(headers),
      ])
      await send(this.#inserts[rows.length - 1]!, ...values)
    }
  }

  /** The oldest first. */
  async waiting(send: Send, limit: number): Promise<readonly WaitingRow[]> {
    const columns = 'number, id, topic, message_key, body, headers'
    const { rows } = await send(`SELECT ${columns} FROM ${this.#table} ORDER BY number LIMIT ${limit}`)
    return rows.map(([number, id, topic, key, body, headers]) => ({
      number: Number(number),
      message: {
        id: String(id),
        topic: String(topic),
        key: key === null ? undefined : String(key),
        body: String(body),
        headers: JSON.parse(String(headers)) as Record<string, string>,
      },
    }))
  }

  /** The number of the message with this id, if it waits. */
  async numberOf(send: Send, id: string): Promise<number | undefined> {
    const { rows } = await send(`SELECT number FROM ${this.#table} WHERE id = ?`, id)
    return rows[0] && Number(rows[0][0])
  }

  /**
   * By their numbers, which are the primary key. InnoDB locks each row that it looks at, so a search for anything else would wait for every
   * open transaction that has sent a message.
   *
   * @returns how many of them were still there
   */
  async remove(send: Send, numbers: readonly number[]): Promise<number> {
    return (await send(`DELETE FROM ${this.#table} WHERE number IN (${numbers.join(', ')})`)).count
  }

  /** Forgets keys without waiting messages, unless a transaction sends with them now. @returns whether more may be left */
  async removeKeys(plainly: Send): Promise<boolean> {
    // Before the transaction, whose snapshot in InnoDB must not be older than its locks.
    const { rows } = await plainly(`SELECT message_key FROM ${this.#keys} LIMIT ${KEYS_MAX}`)
    const keys = rows.map(([key]) => String(key))
    if (keys.length > 0) await this.run((send) => this.#removeIdle(send, keys))
    return rows.length === KEYS_MAX
  }

  async #removeIdle(send: Send, keys: readonly string[]): Promise<void> {
    const marks = keys.map(() => '?').join(', ')
    const idle = await send(
      `SELECT message_key FROM ${this.#keys} WHERE message_key IN (${marks}) ORDER BY message_key FOR UPDATE SKIP LOCKED`,
      ...keys,
    )
    const locked = idle.rows.map(([key]) => String(key))
    if (locked.length === 0) return
    // Now locked, so no other transaction can send with them. Messages that committed before are visible to this statement.
    const left = await send(
      `SELECT DISTINCT message_key FROM ${this.#table} WHERE message_key IN (${locked.map(() => '?').join(', ')})`,
      ...locked,
    )
    const used = new Set(left.rows.map(([key]) => String(key)))
    const free = locked.filter((key) => !used.has(key))
    if (free.length === 0) return
    await send(`DELETE FROM ${this.#keys} WHERE message_key IN (${free.map(() => '?').join(', ')})`, ...free)
  }

  /** Takes or renews the right to publish. @returns false while another process has it */
  async lease(send: Send, publisher: string, forMs: number): Promise<boolean> {
    const take = `UPDATE ${this.#meta} SET publisher = REPLACE(?, '%', CONCAT(${this.#session})), until_ms = ${this.#now} + ${forMs}`
    const own = patternOf(publisher)
    const isFree = `publisher LIKE ? OR publisher IS NULL OR until_ms < ${this.#now}`
    if ((await send(`${take} WHERE one = 1 AND (${isFree})`, own, own)).count === 1) return true
    // The lease of a killed process ends early.
    const isSilent = `one = 1 AND until_ms < ${this.#now} + ${forMs - MISSED_MS}`
    const holder = String((await send(`SELECT publisher FROM ${this.#meta} WHERE ${isSilent}`)).rows[0]?.[0])
    const [, session] = holder.split('@')
    if (session === undefined || !(await this.hasEnded(Number(session)))) return false
    return (await send(`${take} WHERE ${isSilent} AND publisher = ?`, own, holder)).count === 1
  }

  /** Lets another process publish at once. */
  async leave(send: Send, publisher: string): Promise<void> {
    await send(`UPDATE ${this.#meta} SET publisher = NULL WHERE one = 1 AND publisher LIKE ?`, patternOf(publisher))
  }
}

/** The lease names its publisher, and in place of % the session that renewed it last. */
function patternOf(publisher: string): string {
  return `${publisher}@%`
}
