import type { SqlKind } from '../../../databases/sql/index.ts'
import { type Frequent, frequent, type Send } from '../../../databases/sql/index.ts'
import { deleteByKey } from '../../sql-tables/index.ts'
import { placeholders } from './rows.ts'

/** The maximum number of rows that one clean-up deletes. */
export const KEYS_MAX = 1_000

/**
 * One row for each key in use, which a sender locks until its transaction ends. The row has no other purpose, so an
 * unlocked one can be deleted.
 */
export class KeyLocks {
  readonly #kind: SqlKind
  readonly #table: string
  readonly #upsert: string
  #lock: Frequent | undefined

  /** @param table quoted */
  constructor(kind: SqlKind, table: string) {
    this.#kind = kind
    this.#table = table
    const onConflict = kind === 'postgres' ? 'ON CONFLICT (message_key) DO UPDATE SET' : 'ON DUPLICATE KEY UPDATE'
    this.#upsert = `INSERT INTO ${table} (message_key, uses) VALUES (?, 1) ${onConflict} uses = ${table}.uses + 1`
  }

  async lock(send: Send, keys: readonly string[]): Promise<void> {
    // Sorted, so that two calls with the same keys can't deadlock.
    for (const key of new Set(keys.toSorted())) {
      this.#lock ??= await this.#lockStatement(send)
      await send(this.#lock, key)
    }
  }

  /** Up to `KEYS_MAX` keys. Rows that begin with a control character are `MessageMarks`. */
  async list(send: Send): Promise<readonly string[]> {
    const { rows } = await send(
      `SELECT message_key FROM ${this.#table} WHERE message_key > ? LIMIT ${KEYS_MAX}`,
      '\x02',
    )
    return rows.map(([key]) => String(key))
  }

  /** Deletes the rows that no sender has locked. Never waits for a lock. @param send must run in a transaction */
  async removeUnlocked(send: Send, keys: readonly string[]): Promise<void> {
    const { rows } = await send(
      `SELECT message_key FROM ${this.#table} WHERE message_key IN (${placeholders(keys)}) FOR UPDATE SKIP LOCKED`,
      ...keys,
    )
    const locked = rows.map(([key]) => [String(key)])
    await deleteByKey(send, this.#kind, { table: this.#table, columns: ['message_key'], keys: locked })
  }

  /**
   * With `innodb_snapshot_isolation`, MariaDB aborts a transaction that locks a row which was changed after its
   * snapshot: that is every sender that had to wait. No one reads this row, so the check is turned off for this
   * statement. The application's statements keep it.
   */
  async #lockStatement(send: Send): Promise<Frequent> {
    const hasSetting =
      this.#kind === 'mysql' && (await send("SHOW VARIABLES LIKE 'innodb_snapshot_isolation'")).count > 0
    return frequent(hasSetting ? `SET STATEMENT innodb_snapshot_isolation = OFF FOR ${this.#upsert}` : this.#upsert)
  }
}
