import { ConcordatError, type Txid } from '../../../base/index.ts'

/** The format of a row. A release refuses to return the result of any other. */
export const KEY_VERSION = 1

/** The number of rows that one `deleteExpired` deletes at most. */
export const EXPIRED_KEYS_MAX = 500

/** The table in which a database keeps idempotency keys. A store only reads and writes rows. The rules are in `client/keys`. */
export interface KeyStore {
  /** Statements that create the table, for a migration. */
  readonly schema: string

  /**
   * Finds the table, and creates it if that is allowed. Until that has succeeded once, it needs a session of its own.
   *
   * @throws KeyTableError, ResourceUnavailableError, ResourceMisconfiguredError
   */
  open(): Promise<void>

  /**
   * Writes the key's row as the first statement of a branch, which locks the key until the branch has ended. It writes an existing row
   * too, so that the branch's commit waits for a synchronous standby. Call it after `open`.
   *
   * @throws KeyTableError; the database's error
   */
  reserve(branch: KeyedSession, row: KeyRow): Promise<Reservation>

  /**
   * Makes the branch write the result when it prepares or commits. If that fails, the branch does not commit. A row that has a result
   * keeps it, and no row expires earlier than before.
   */
  store(branch: KeyedSession, row: CompleteKeyRow): void

  /** Deletes one batch, and never creates the table. @returns the number of expired keys that it found */
  deleteExpired(): Promise<number>
}

export interface KeyStoreOptions {
  readonly table: string
  readonly create: boolean
}

/** The session of a branch in a database that has a `KeyStore`. The store calls it, because it knows the table's qualified name. */
export interface KeyedSession {
  reserveKey(table: string, row: KeyRow): Promise<Reservation>
  storeResult(table: string, row: CompleteKeyRow): void
}

export function canKeepKeys(session: Partial<KeyedSession>): session is KeyedSession {
  return session.reserveKey !== undefined
}

/** Every string is ASCII without quotes and backslashes, so that no character set, collation or SQL mode can change it. */
export interface KeyRow {
  /** The digest of the key. */
  readonly id: string
  /** The digest of the fingerprint, or empty. */
  readonly fingerprint: string
  readonly txid: Txid
  readonly keepMs: number
}

export interface CompleteKeyRow extends KeyRow {
  /** The call's scope and the transaction's other databases, as `formatNames` returns them. */
  readonly others: string
  readonly result: string
}

/** The row of a committed transaction. Its `result` is empty if the branch escaped. */
export interface StoredKey extends Omit<CompleteKeyRow, 'id' | 'keepMs'> {
  readonly version: number
}

/** `busy`: another transaction has locked the key, or wrote it after this branch's snapshot. The branch must be rolled back. */
export type Reservation = 'reserved' | 'busy' | StoredKey

/** What the key's row says after the transaction `own` has written it. */
export function reservationOf(found: Readonly<Record<string, unknown>>, own: Txid): Reservation {
  // MariaDB with `sql_mode = EMPTY_STRING_IS_NULL` stores no empty string.
  const text = (name: string): string => String(found[name] ?? '')
  const txid = text('txid') as Txid
  if (txid === own) return 'reserved'
  const version = Number(found.version)
  return { version, txid, fingerprint: text('fingerprint'), others: text('participants'), result: text('result') }
}

/** The table of idempotency keys is missing or not accessible, or a row has another version. */
export class KeyTableError extends ConcordatError {
  readonly code = 'KEY_TABLE_UNUSABLE'

  constructor(resource: string, what: string, options?: ErrorOptions) {
    super(`the table of idempotency keys in "${resource}" can't be used: ${what}`, options)
  }
}
