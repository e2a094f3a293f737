import type { Concordat } from '../../../client/index.ts'
import type { Resource } from '../../../databases/sql/index.ts'
import {
  columnsOf,
  type Frequent,
  frequent,
  OWN_INSERT,
  quoted,
  type Send,
  type SqlKind,
} from '../../../databases/sql/index.ts'
import { ApplicationTables, deleteByKey } from '../../sql-tables/index.ts'
import { MessageTablesError } from '../errors.ts'
import type { WaitingMessage } from '../message.ts'
import { KEYS_MAX, KeyLocks } from './key-locks.ts'
import { MessageMarks } from './message-marks.ts'
import { OUTBOX_VERSION, OutboxMeta } from './outbox-meta.ts'
import type { RowHead, Selection, WaitingRow } from './rows.ts'
import { placeholders } from './rows.ts'

/**
 * The maximum number of rows in one INSERT. Even with the largest messages, escaped, it stays below MariaDB's default
 * `max_allowed_packet`.
 */
const ROWS_MAX = 25
/**
 * A prefix of the headers' JSON, which parsers ignore. It indicates that the sender records txids, so a message without
 * one has no other branch to wait for.
 */
const RECORDS_TXID = ' '

/**
 * The table of pending messages.
 *
 * 1. A message's row is written in the transaction that sends it, so both commit or neither does.
 * 2. A transaction that sends with a key holds a lock on the key until it has committed. So the messages of a key are
 *    numbered in commit order, and none becomes visible before an earlier one.
 * 3. Only the holder of the lease publishes. A deposed publisher that keeps running causes only duplicates: both
 *    publish the oldest message of each key first, and delete only what the broker has confirmed.
 * 4. The publisher never waits for a sender. It reads without locks, and deletes committed rows by their primary key.
 */
export class OutboxTable extends ApplicationTables {
  readonly marks: MessageMarks
  readonly meta: OutboxMeta
  readonly #keys: KeyLocks
  readonly #kind: SqlKind
  readonly #table: string
  readonly #number: string
  /** INSERT statements for 1 to `ROWS_MAX` rows. */
  readonly #inserts: readonly Frequent[]

  constructor(concordat: Concordat, resource: Resource<unknown>, name: string) {
    const { kind } = resource
    const [table, keys, meta] = [quoted(kind, name), quoted(kind, `${name}_key`), quoted(kind, `${name}_meta`)]
    super(concordat, resource, {
      what: 'outbox',
      tables: [table, keys, meta],
      meta,
      version: OUTBOX_VERSION,
      error: (message, options) => new MessageTablesError(message, options),
      schema: schemaOf(kind, table, keys, meta),
    })
    this.#kind = kind
    this.#table = table
    this.#number = reserved(kind, 'number')
    this.#keys = new KeyLocks(kind, keys)
    this.marks = new MessageMarks(kind, keys)
    this.meta = new OutboxMeta(kind, meta, (session) => this.hasEnded(session))
    const insert = `${OWN_INSERT} INTO ${table} (id, topic, message_key, ${reserved(kind, 'body')}, headers) VALUES (?, ?, ?, ?, ?)`
    this.#inserts = Array.from({ length: ROWS_MAX }, (_, more) => frequent(insert + ', (?, ?, ?, ?, ?)'.repeat(more)))
  }

  async add(send: Send, messages: readonly WaitingMessage[]): Promise<void> {
    await this.#keys.lock(
      send,
      messages.flatMap(({ key }) => key ?? []),
    )
    for (let from = 0; from < messages.length; from += ROWS_MAX) {
      const rows = messages.slice(from, from + ROWS_MAX)
      const values = rows.flatMap(({ id, topic, key, body, headers }) => [
        id,
        topic,
        key ?? null,
        body,
        RECORDS_TXID + JSON.stringify(headers),
      ])
      await send(this.#inserts[rows.length - 1]!, ...values)
    }
  }

  async heads(send: Send, selection: Selection): Promise<readonly RowHead[]> {
    const { text, values } = this.#from(selection)
    return (await send(`SELECT ${this.#number}, topic, message_key, id ${text}`, ...values)).rows.map(toHead)
  }

  async waiting(send: Send, selection: Selection): Promise<readonly WaitingRow[]> {
    return (await this.#select(send, selection)).rows
  }

  /**
   * Like `waiting`, for the publisher. A hidden row could be an earlier message of the same key, or a mark, or could
   * survive its deletion. The read itself tells whether policies apply, so the usual case needs no other statement.
   */
  async publishable(send: Send, selection: Selection): Promise<readonly WaitingRow[]> {
    const { rows, isSecured } = await this.#select(send, selection)
    return isSecured ? this.read((visible) => this.waiting(visible, selection)) : rows
  }

  async #select(send: Send, selection: Selection): Promise<{ rows: readonly WaitingRow[]; isSecured: boolean }> {
    const [from, { anyTxid }] = [this.#from(selection), this.marks]
    const secured = `CASE WHEN ${this.visibility.isSecured} THEN 1 ELSE 0 END`
    const columns = `${this.#number}, topic, message_key, id, ${reserved(this.#kind, 'body')}, headers, ${anyTxid.text}`
    const { rows } = await send(
      `SELECT ${columns}, ${secured} AS secured ${from.text}`,
      ...anyTxid.values,
      ...from.values,
    )
    const ids = rows.map((row) => String(row[3]))
    const txids = rows.length > 0 && rows[0]![6] !== null ? await this.marks.txids(send, ids) : undefined
    // Policies may have been enabled between the two statements.
    const mayLackTxid = txids !== undefined && txids.size < ids.length && this.#kind === 'postgres'
    const flag = mayLackTxid ? (await send(`SELECT ${secured}`)).rows[0]![0] : rows[0]?.[7]
    return { rows: rows.map((row) => toWaitingRow(row, txids)), isSecured: Number(flag) === 1 }
  }

  /** The number of pending messages and of those that are set aside. */
  async count(send: Send): Promise<{ pending: number; setAside: number }> {
    const { text, values } = this.marks.isSetAside
    const { rows } = await send(`SELECT count(*), count(CASE WHEN ${text} THEN 1 END) FROM ${this.#table}`, ...values)
    const [all = 0, setAside = 0] = rows[0]!.map(Number)
    return { pending: all - setAside, setAside }
  }

  /** The number of the message with this id, if it is pending or set aside. */
  async numberOf(send: Send, id: string): Promise<number | undefined> {
    const { rows } = await send(`SELECT ${this.#number} FROM ${this.#table} WHERE id = ?`, id)
    return rows[0] && Number(rows[0][0])
  }

  /** @returns the number of deleted rows */
  async remove(send: Send, rows: readonly Pick<RowHead, 'number' | 'id'>[]): Promise<number> {
    const keys = rows.map(({ number, id }) => [number, id] as const)
    if (this.#kind === 'mysql')
      return deleteByKey(send, 'mysql', { table: this.#table, columns: [this.#number, 'id'], keys })
    const [numbers, ids] = [rows.map(({ number }) => number), rows.map(({ id }) => id)]
    // PostgreSQL locks only the rows that it deletes, and plans this much faster than a join.
    const where = `number IN (${numbers.join(', ')}) AND id IN (${placeholders(ids)})`
    return (await send(`DELETE FROM ${this.#table} WHERE ${where}`, ...ids)).count
  }

  /** Deletes the rows of keys that no open transaction uses. @returns whether more may remain */
  async removeKeys(plainly: Send): Promise<boolean> {
    const keys = await this.#keys.list(plainly)
    if (keys.length > 0) await this.runCleanUp((send) => this.#keys.removeUnlocked(send, keys))
    return keys.length === KEYS_MAX
  }

  /** Deletes marks whose message is gone: after a crash, a rollback to a savepoint, or a publisher of version 0.3.0. */
  async removeOrphanedMarks(send: Send): Promise<void> {
    let marks = await this.marks.list(send)
    while (marks.length > 0) {
      const ids = marks.map(({ id }) => id)
      const { rows } = await send(`SELECT id FROM ${this.#table} WHERE id IN (${placeholders(ids)})`, ...ids)
      const present = new Set(rows.map(([id]) => String(id)))
      await this.marks.remove(
        send,
        marks.flatMap(({ mark, id }) => (present.has(id) ? [] : mark)),
      )
      marks = await this.marks.list(send, marks.at(-1)!.mark)
    }
  }

  /**
   * Always a single statement that scans from the oldest row. Resuming after the last number of an earlier statement
   * could skip a message that committed in between, and return a later one with the same key.
   */
  #from({ limit, numbers, except = [], isSetAside = false }: Selection): { text: string; values: readonly string[] } {
    const keys = [...new Set(except.flatMap(({ key }) => key ?? []))]
    const keyless = except.flatMap(({ number, key }) => (key === undefined ? number : []))
    const aside = this.marks.isSetAside
    const conditions = [
      numbers !== undefined && `${this.#number} IN (${numbers.join(', ')})`,
      keyless.length > 0 && `${this.#number} NOT IN (${keyless.join(', ')})`,
      keys.length > 0 && `(message_key IS NULL OR message_key NOT IN (${placeholders(keys)}))`,
      isSetAside ? aside.text : `NOT ${aside.text}`,
    ]
    const text = `FROM ${this.#table} WHERE ${conditions.filter(Boolean).join(' AND ')} ORDER BY ${this.#number} LIMIT ${limit}`
    return { text, values: [...keys, ...aside.values] }
  }
}

/** Quotes a column whose name is reserved in MariaDB with `sql_mode = ORACLE`. */
function reserved(kind: SqlKind, column: string): string {
  return kind === 'mysql' ? quoted(kind, column) : column
}

function toHead([number, topic, key, id]: readonly unknown[]): RowHead {
  return { number: Number(number), id: String(id), topic: String(topic), key: key === null ? undefined : String(key) }
}

function toWaitingRow(row: readonly unknown[], txids: ReadonlyMap<string, string> | undefined): WaitingRow {
  const { number, id, topic, key } = toHead(row)
  const headers = String(row[5])
  const message = { id, topic, key, body: String(row[4]), headers: JSON.parse(headers) }
  return { number, id, topic, key, message, txid: txids?.get(id), isLegacy: !headers.startsWith(RECORDS_TXID) }
}

function schemaOf(kind: SqlKind, table: string, keys: string, meta: string): readonly string[] {
  const { short, id, long, serial, end } = columnsOf(kind)
  return [
    `CREATE TABLE IF NOT EXISTS ${table} (
  ${reserved(kind, 'number')} ${serial} PRIMARY KEY,
  id ${short} NOT NULL,
  topic ${short} NOT NULL,
  message_key ${id},
  ${reserved(kind, 'body')} ${long} NOT NULL,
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
  ]
}
