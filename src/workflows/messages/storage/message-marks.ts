import type { Send } from '../../../databases/sql/index.ts'
import { insertNew, type SqlKind } from '../../../databases/sql/index.ts'
import { deleteByKey } from '../../sql-tables/index.ts'
import { placeholders } from './rows.ts'

// A mark is a row in the table of keys. Keys of messages have no control characters, so the two can't collide.
//
//   \x01aside:<message id>           the message is set aside
//   \x01txid:<message id>:<txid>     its transaction has other branches
//
// So tables of version 1 need no migration, and a publisher of version 0.3.0 does not forward marks to the broker. A
// mark is committed with or after its message, and deleted after it. A mark without a message has no effect.
const ASIDE = '\x01aside:'
const TXID = '\x01txid:'
/** The maximum number of rows in one statement. */
const ROWS_MAX = 500

/** An SQL fragment with its parameters. */
interface Expression {
  readonly text: string
  readonly values: readonly string[]
}

/** What the outbox records about a message after inserting it. */
export class MessageMarks {
  readonly #kind: SqlKind
  readonly #table: string

  /** @param table the quoted name of the key table */
  constructor(kind: SqlKind, table: string) {
    this.#kind = kind
    this.#table = table
  }

  /**
   * A predicate on a message row. It costs one index lookup for each row, and none while no message is set aside.
   * `NOT IN` may be planned as a join, which would sort the whole table.
   */
  get isSetAside(): Expression {
    const any = this.#first(ASIDE)
    const mark = this.#kind === 'postgres' ? '? || id' : 'CONCAT(?, id)'
    const count = `(SELECT COUNT(*) FROM ${this.#table} WHERE message_key = ${mark})`
    return { text: `(CASE WHEN ${any.text} IS NULL THEN 0 ELSE ${count} END = 1)`, values: [...any.values, ASIDE] }
  }

  /** NULL if no message has a txid, which saves the call of `txids`. */
  get anyTxid(): Expression {
    return this.#first(TXID)
  }

  #first(prefix: string): Expression {
    const text = `(SELECT MIN(message_key) FROM ${this.#table} WHERE message_key > ? AND message_key < ?)`
    return { text, values: rangeOf(prefix) }
  }

  async addTxid(send: Send, ids: readonly string[], txid: string): Promise<void> {
    for (let from = 0; from < ids.length; from += ROWS_MAX) {
      const marks = ids.slice(from, from + ROWS_MAX).map((id) => txidMark(id, txid))
      await send(`INSERT INTO ${this.#table} (message_key, uses) VALUES ${placeholders(marks, '(?, 0)')}`, ...marks)
    }
  }

  /** The txids of those messages that have one, by message id. */
  async txids(send: Send, ids: readonly string[]): Promise<ReadonlyMap<string, string>> {
    const bounds = ids.flatMap((id) => rangeOf(txidMark(id, '')))
    const { rows } = await send(this.#selectRanges(ids), ...bounds)
    return new Map(
      rows.flatMap(([mark]) => (mark === null ? [] : [String(mark).split(':').slice(1) as [string, string]])),
    )
  }

  /**
   * One index lookup for each range. Given `OR`, PostgreSQL tests every row against every range while its statistics
   * are out of date.
   */
  #selectRanges(ranges: readonly unknown[]): string {
    if (this.#kind === 'mysql') {
      const where = placeholders(ranges, '(message_key > ? AND message_key < ?)', ' OR ')
      return `SELECT message_key FROM ${this.#table} FORCE INDEX (PRIMARY) WHERE ${where}`
    }
    const first = `SELECT MIN(message_key) FROM ${this.#table} WHERE message_key > low AND message_key < high`
    return `SELECT (${first}) FROM (VALUES ${placeholders(ranges, '(?, ?)')}) AS ranges (low, high)`
  }

  async removeTxids(send: Send, marked: readonly { readonly id: string; readonly txid: string }[]): Promise<void> {
    await this.remove(
      send,
      marked.map(({ id, txid }) => txidMark(id, txid)),
    )
  }

  async setAside(send: Send, id: string): Promise<void> {
    await send(insertNew(this.#kind, `${this.#table} (message_key, uses)`, 'VALUES (?, 0)'), `${ASIDE}${id}`)
  }

  /** @returns false if the message was not set aside */
  async putBack(send: Send, id: string): Promise<boolean> {
    return (await this.remove(send, [`${ASIDE}${id}`])) > 0
  }

  /** The next marks after `cursor`, each with the id of its message. Empty at the end. */
  async list(send: Send, cursor = '\x01'): Promise<readonly { readonly mark: string; readonly id: string }[]> {
    const where = 'message_key > ? AND message_key < ?'
    const text = `SELECT message_key FROM ${this.#table} WHERE ${where} ORDER BY message_key LIMIT ${ROWS_MAX}`
    const { rows } = await send(text, cursor, '\x02')
    return rows.map(([mark]) => ({ mark: String(mark), id: String(mark).split(':')[1] ?? '' }))
  }

  remove(send: Send, marks: readonly string[]): Promise<number> {
    const keys = marks.map((mark) => [mark])
    return deleteByKey(send, this.#kind, { table: this.#table, columns: ['message_key'], keys })
  }
}

function txidMark(id: string, txid: string): string {
  return `${TXID}${id}:${txid}`
}

/** The bounds of all strings that begin with `prefix`, which ends with a colon. */
function rangeOf(prefix: string): readonly [string, string] {
  return [prefix, `${prefix.slice(0, -1)};`]
}
