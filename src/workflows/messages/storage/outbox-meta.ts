import { scrubText } from '../../../base/index.ts'
import type { Send } from '../../../databases/sql/index.ts'
import { insertNew, nowOf, type SqlKind, sessionOf } from '../../../databases/sql/index.ts'
import { MISSED_MS } from '../../sql-tables/index.ts'

export const OUTBOX_VERSION = 1

/**
 * Row 1 holds the version and the lease; version 0.3.0 reads no other row. The rows below store their value in the
 * column `publisher`.
 */
const ROWS = {
  /** The `name` of the outbox that owns the tables. */
  owner: 2,
  // Earlier releases use row 3.
  /** The oldest message that the broker rejects, as `<number> <id> <attempts>`, with the time in `until_ms`. */
  failed: 4,
  /** The beginning of the broker's error. */
  error: 5,
} as const

export type MetaEntry = keyof typeof ROWS

/** The length of the column `publisher` in MySQL. */
const VALUE_CHARACTERS_MAX = 110

/** The last failure to publish a message, for operators. */
export interface PublishFailure {
  readonly number: number
  readonly id: string
  readonly attempts: number
  readonly error: string
}

/** What the meta table tells an operator. Times are by the database's clock. */
export interface MetaStatus {
  readonly nowMs: number
  /** The process that held the lease last, unless it has closed. */
  readonly lease: { readonly publisher: string; readonly untilMs: number } | undefined
  readonly failure: (PublishFailure & { readonly atMs: number }) | undefined
}

/** The outbox's meta table: the publisher's lease, the owner, and the last failure. */
export class OutboxMeta {
  readonly #kind: SqlKind
  readonly #table: string
  readonly #now: string
  readonly #hasEnded: (session: number) => Promise<boolean>

  /** @param table quoted */
  constructor(kind: SqlKind, table: string, hasEnded: (session: number) => Promise<boolean>) {
    this.#kind = kind
    this.#table = table
    this.#now = nowOf(kind)
    this.#hasEnded = hasEnded
  }

  /** Acquires or renews the publisher's lease. @returns false while another process holds it */
  async lease(send: Send, publisher: string, forMs: number): Promise<boolean> {
    const take = `UPDATE ${this.#table} SET publisher = REPLACE(?, '%', CONCAT(${sessionOf(this.#kind)})), until_ms = ${this.#now} + ${forMs}`
    const own = patternOf(publisher)
    // A lease ends too late if the database's clock was set back.
    const isFree = `publisher LIKE ? OR publisher IS NULL OR until_ms NOT BETWEEN ${this.#now} AND ${this.#now} + ${2 * forMs}`
    const takeFree = async () => (await send(`${take} WHERE one = 1 AND (${isFree})`, own, own)).count === 1
    if (await takeFree()) return true
    // Take over early if the holder has missed renewals and its session has ended.
    const isSilent = `one = 1 AND until_ms < ${this.#now} + ${forMs - MISSED_MS}`
    const [row] = (await send(`SELECT CASE WHEN ${isSilent} THEN publisher END FROM ${this.#table} WHERE one = 1`)).rows
    if (row === undefined) {
      // The table was emptied.
      await send(insertNew(this.#kind, `${this.#table} (one, version)`, `VALUES (1, ${OUTBOX_VERSION})`))
      return takeFree()
    }
    const holder = String(row[0])
    const [, session] = holder.split('@')
    if (session === undefined || !(await this.#hasEnded(Number(session)))) return false
    return (await send(`${take} WHERE ${isSilent} AND publisher = ?`, own, holder)).count === 1
  }

  /** Releases the lease, so that another process can acquire it immediately. */
  async leave(send: Send, publisher: string): Promise<void> {
    await send(`UPDATE ${this.#table} SET publisher = NULL WHERE one = 1 AND publisher LIKE ?`, patternOf(publisher))
  }

  /** Whether a process held the lease within the last `withinMs`, and has not closed since. */
  async hasPublisher(send: Send, withinMs: number): Promise<boolean> {
    const isRecent = `publisher IS NOT NULL AND until_ms > ${this.#now} - ${withinMs}`
    return (await send(`SELECT 1 FROM ${this.#table} WHERE one = 1 AND ${isRecent}`)).count > 0
  }

  async read(send: Send, entry: MetaEntry): Promise<string | undefined> {
    const { rows } = await send(`SELECT publisher FROM ${this.#table} WHERE one = ${ROWS[entry]}`)
    return rows[0] && String(rows[0][0])
  }

  /** Sets an entry unless it has a value. @returns its value */
  async claim(send: Send, entry: MetaEntry, value: string): Promise<string> {
    const known = await this.read(send, entry)
    if (known !== undefined) return known
    await send(
      insertNew(this.#kind, `${this.#table} (one, version, publisher)`, `VALUES (${ROWS[entry]}, 0, ?)`),
      value,
    )
    return (await this.read(send, entry)) ?? value
  }

  async recordFailure(send: Send, { number, id, attempts, error }: PublishFailure): Promise<void> {
    const characters = [
      ...scrubText(error)
        .slice(0, 4 * VALUE_CHARACTERS_MAX)
        .replace(/[\p{Cc}\p{Cs}]+/gu, ' '),
    ]
    const short =
      characters.length > VALUE_CHARACTERS_MAX ? [...characters.slice(0, VALUE_CHARACTERS_MAX - 1), '…'] : characters
    const rows = `VALUES (${ROWS.failed}, 0, NULL), (${ROWS.error}, 0, NULL)`
    const update = `UPDATE ${this.#table} SET publisher = CASE one WHEN ${ROWS.failed} THEN ? ELSE ? END, until_ms = ${this.#now}
      WHERE one IN (${ROWS.failed}, ${ROWS.error})`
    const write = () => send(update, `${number} ${id} ${attempts}`, short.join(''))
    if ((await write()).count === 2) return
    await send(insertNew(this.#kind, `${this.#table} (one, version, publisher)`, rows))
    await write()
  }

  async status(send: Send): Promise<MetaStatus> {
    const { rows } = await send(`SELECT one, publisher, until_ms, ${this.#now} FROM ${this.#table}`)
    const find = (one: number) => rows.find((row) => Number(row[0]) === one && row[1] !== null)
    const [lease, failed] = [find(1), find(ROWS.failed)]
    const [number, id = '', attempts] = String(failed?.[1]).split(' ')
    const error = String(find(ROWS.error)?.[1] ?? '')
    return {
      nowMs: Number(rows[0]?.[3]),
      lease: lease && { publisher: String(lease[1]).split('@')[0]!, untilMs: Number(lease[2]) },
      failure: failed && { number: Number(number), id, attempts: Number(attempts), error, atMs: Number(failed[2]) },
    }
  }
}

/** The lease is stored as `<publisher>@<session>`, where the session is the one that last renewed it. */
function patternOf(publisher: string): string {
  return `${publisher}@%`
}
