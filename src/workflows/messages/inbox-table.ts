import { createHash } from 'node:crypto'
import type { Concordat } from '../../client/index.ts'
import type { Resource } from '../../databases/sql/index.ts'
import {
  columnsOf,
  type Frequent,
  frequent,
  insertNew,
  NO_GUARD,
  nowOf,
  quoted,
  type Send,
  type SqlKind,
} from '../../databases/sql/index.ts'
import { ApplicationTables, deleteByKey } from '../sql-tables/index.ts'
import { MessageTablesError } from './errors.ts'

const VERSION = 1
/** UTF-8 has no lone surrogates: the drivers send U+FFFD in their place. */
const REPLACED = /[\p{Cs}\uFFFD]/gu

/**
 * The ids of the messages that consumers have processed.
 *
 * Each id is inserted verbatim, so that processes of earlier releases see it. But distinct ids can collide on that row:
 * MySQL ignores trailing spaces, and all lone surrogates are stored as U+FFFD. A second row, keyed by the id's digest,
 * disambiguates them.
 *
 * The primary key detects a duplicate even if row-level security hides its row.
 */
export class InboxTable extends ApplicationTables {
  readonly #kind: SqlKind
  readonly #table: string
  readonly #insert: Frequent

  constructor(concordat: Concordat, resource: Resource<unknown>, name: string) {
    const { kind } = resource
    const [table, meta] = [quoted(kind, name), quoted(kind, `${name}_meta`)]
    const { short, id, end } = columnsOf(kind)
    super(concordat, resource, {
      what: 'inbox',
      tables: [table, meta],
      meta,
      version: VERSION,
      error: (message, options) => new MessageTablesError(message, options),
      schema: [
        `CREATE TABLE IF NOT EXISTS ${table} (
  consumer ${short} NOT NULL,
  id ${id} NOT NULL,
  done_ms bigint NOT NULL,
  PRIMARY KEY (consumer, id)
${end}`,
        `CREATE TABLE IF NOT EXISTS ${meta} (
  one smallint NOT NULL PRIMARY KEY,
  version integer NOT NULL
${end}`,
      ],
    })
    this.#kind = kind
    this.#table = table
    this.#insert = frequent(insertNew(kind, `${table} (consumer, id, done_ms)`, `VALUES (?, ?, ${nowOf(kind)})`))
  }

  /**
   * Records an id. Blocks while another transaction is inserting the same id. @returns false if the id already exists
   */
  async add(send: Send, consumer: string, id: string): Promise<boolean> {
    const isInserted = await this.#insertRow(send, consumer, id)
    if (id.search(REPLACED) >= 0) return this.#addReplaced(send, consumer, id, isInserted)
    if (isInserted || this.#kind === 'postgres') return isInserted
    const text = `SELECT ${NO_GUARD} OCTET_LENGTH(id) FROM ${this.#table} WHERE consumer = ? AND id = ? LOCK IN SHARE MODE`
    if (Number((await send(text, consumer, id)).rows[0]?.[0]) === Buffer.byteLength(id)) return false
    if (!(await this.#insertRow(send, consumer, digestOf('id', id)))) return false
    // The shared row must not expire first: the id would then be inserted without checking its digest.
    await send(`UPDATE ${this.#table} SET done_ms = ${nowOf(this.#kind)} WHERE consumer = ? AND id = ?`, consumer, id)
    return true
  }

  /** The database's clock, in ms since 1970. */
  async nowMs(send: Send): Promise<number> {
    return Number((await send(`SELECT ${nowOf(this.#kind)}`)).rows[0]?.[0])
  }

  /**
   * Reads the next `rows` ids after `after`.
   *
   * @returns the ids recorded before `beforeMs`, and the window's last id unless fewer than `rows` remained
   */
  async window(
    send: Send,
    consumer: string,
    after: string | undefined,
    rows: number,
    beforeMs: number,
  ): Promise<{ readonly expired: readonly string[]; readonly last: string | undefined }> {
    // Without the hint, MySQL may scan from the consumer's first row each time.
    const table = this.#kind === 'mysql' ? `${this.#table} FORCE INDEX (PRIMARY)` : this.#table
    const from = `FROM ${table} WHERE consumer = ?${after === undefined ? '' : ' AND id > ?'}`
    const values = after === undefined ? [consumer] : [consumer, after]
    const end = await send(`SELECT id ${from} ORDER BY id LIMIT 1 OFFSET ${rows - 1}`, ...values)
    const [last] = end.rows.map(([id]) => String(id))
    const [until, bound] = last === undefined ? ['', []] : [' AND id <= ?', [last]]
    const old = await send(`SELECT id ${from}${until} AND done_ms < ${beforeMs} ORDER BY id`, ...values, ...bound)
    return { expired: old.rows.map(([id]) => String(id)), last }
  }

  /** Skips ids that were recorded again since they were read. @returns the number of deleted ids */
  remove(send: Send, consumer: string, ids: readonly string[], beforeMs: number): Promise<number> {
    const keys = ids.map((id) => [consumer, id])
    const where = `done_ms < ${beforeMs}`
    return deleteByKey(send, this.#kind, { table: this.#table, columns: ['consumer', 'id'], keys, where })
  }

  /**
   * The shared row does not identify the original id. A marker row indicates that digest rows exist for it. Without a
   * marker, an earlier release wrote the row, and the id counts as a duplicate, as it does in that release.
   */
  async #addReplaced(send: Send, consumer: string, id: string, isInserted: boolean): Promise<boolean> {
    const stored = id.replace(REPLACED, '\uFFFD')
    const marker = digestOf('marker', this.#kind === 'mysql' ? stored.replace(/ +$/, '') : stored)
    const lock = this.#kind === 'mysql' ? ' LOCK IN SHARE MODE' : ''
    const find = `SELECT ${NO_GUARD} 1 FROM ${this.#table} WHERE consumer = ? AND id = ?${lock}`
    if (isInserted) await this.#insertRow(send, consumer, marker)
    else if ((await this.visibly(() => send(find, consumer, marker))(send)).count === 0) return false
    return this.#insertRow(send, consumer, digestOf('id', id))
  }

  async #insertRow(send: Send, consumer: string, id: string): Promise<boolean> {
    return (await send(this.#insert, consumer, id)).count === 1
  }
}

/** The result begins with a control character, so it can't collide with a message id. */
function digestOf(purpose: 'id' | 'marker', id: string): string {
  return `\x7f${purpose}:${createHash('sha256').update(id, 'utf16le').digest('hex')}`
}
