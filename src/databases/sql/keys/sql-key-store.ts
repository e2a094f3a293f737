import { assert, toError } from '../../../base/index.ts'
import type { DecisionDialect, Query } from '../decisions/sql-decision-tables.ts'
import { type Access, CALL_MS_MAX, type PooledSession, withSession } from '../pooled-session.ts'
import { deleteByKey } from '../tables/delete-by-key.ts'
import { nowOf, quoted } from '../tables/dialect.ts'
import { filled, type Send, textOf } from '../tables/statement.ts'
import {
  type CompleteKeyRow,
  EXPIRED_KEYS_MAX,
  type KeyedSession,
  type KeyRow,
  type KeyStore,
  type KeyStoreOptions,
  KeyTableError,
  type Reservation,
} from './key-store.ts'

export interface SqlKeyStoreParts<Session extends PooledSession> {
  readonly access: Access<Session>
  readonly queryIn: (session: Session) => Query
  readonly dialect: Pick<DecisionDialect<Session>, 'kind' | 'locate' | 'create' | 'begin' | 'problemOf'>
  /** Statements that create the table, and can be repeated. */
  readonly schemaOf: (table: string) => readonly string[]
}

/** A `KeyStore` in PostgreSQL, MySQL or MariaDB. */
export class SqlKeyStore<Session extends PooledSession> implements KeyStore {
  readonly #parts: SqlKeyStoreParts<Session>
  readonly #options: KeyStoreOptions
  /** With its schema, so that `SET search_path` or `USE` in a branch can't redirect the result. */
  #table: string | undefined
  #opening: Promise<void> | undefined

  constructor(parts: SqlKeyStoreParts<Session>, options: KeyStoreOptions) {
    this.#parts = parts
    this.#options = options
  }

  get schema(): string {
    return this.#creation.map((statement) => `${statement};\n`).join('')
  }

  open(): Promise<void> {
    this.#opening ??= this.#open().catch((error: unknown) => {
      this.#opening = undefined
      throw this.#unusable(toError(error).cause) ?? error
    })
    return this.#opening
  }

  reserve(branch: KeyedSession, row: KeyRow): Promise<Reservation> {
    assert(this.#table !== undefined, 'the table is found before a key is reserved')
    return branch.reserveKey(this.#table, row).catch((error: unknown) => {
      const unusable = this.#unusable(error)
      // The table may be created again.
      if (unusable !== undefined) this.#opening = undefined
      throw unusable ?? error
    })
  }

  store(branch: KeyedSession, row: CompleteKeyRow): void {
    assert(this.#table !== undefined, 'a key is reserved before its result is stored')
    branch.storeResult(this.#table, row)
  }

  async deleteExpired(): Promise<number> {
    const { access, dialect } = this.#parts
    try {
      return await withSession(access, CALL_MS_MAX, (session) => this.#deleteExpired(session))
    } catch (error) {
      const { cause } = toError(error)
      const problem = dialect.problemOf(cause)
      // After a lock timeout, another process is deleting the same rows.
      if (problem === 'lockTimeout' || problem === 'missing') return 0
      throw this.#unusable(cause) ?? error
    }
  }

  async #open(): Promise<void> {
    const { access, queryIn, dialect } = this.#parts
    const table = await withSession(access, CALL_MS_MAX, async (session) => {
      const query = queryIn(session)
      const found = await this.#find(query)
      if (found !== undefined || !this.#options.create) return found
      await dialect.create(query, this.#creation)
      return this.#find(query)
    })
    if (table === undefined) throw this.#missing(`${this.#options.table} does not exist`)
    this.#table = table
  }

  async #find(query: Query): Promise<string | undefined> {
    const { dialect } = this.#parts
    const { table } = this.#options
    const schema = await dialect.locate(query, quoted(dialect.kind, table), [quoted(dialect.kind, table)])
    return schema && `${schema}.${quoted(dialect.kind, table.split('.').at(-1)!)}`
  }

  /** A DELETE of a range would make InnoDB wait for the next row, which a running transaction may have locked. */
  async #deleteExpired(session: Session): Promise<number> {
    const { access, queryIn, dialect } = this.#parts
    const query = queryIn(session)
    // MySQL hides from a user without privileges whether a table exists.
    const unlessDenied = (error: unknown) => (dialect.problemOf(error) === 'denied' ? undefined : Promise.reject(error))
    const table = this.#table ?? (await this.#find(query).catch(unlessDenied))
    if (table === undefined) return 0
    const send: Send = async (text, ...ids) => {
      await query(filled(textOf(text), (index) => `'${ids[index]}'`))
      return { rows: [], count: ids.length }
    }
    try {
      await dialect.begin(query, session, [table])
      const where = `expires_ms < (SELECT ${nowOf(dialect.kind)})`
      const rows = await query(`SELECT id FROM ${table} WHERE ${where} ORDER BY expires_ms LIMIT ${EXPIRED_KEYS_MAX}`)
      const keys = rows.map(({ id }) => [String(id).replace(/\W/g, '')])
      await deleteByKey(send, dialect.kind, { table, columns: ['id'], keys, where })
      await query('COMMIT AND NO CHAIN')
      return rows.length
    } catch (error) {
      // After any other error the session is closed.
      if (access.errors.isRefusal(error)) await query('ROLLBACK AND NO CHAIN')
      throw error
    }
  }

  get #creation(): readonly string[] {
    return this.#parts.schemaOf(this.#options.table)
  }

  #unusable(cause: unknown): KeyTableError | undefined {
    const { access, dialect } = this.#parts
    const problem = dialect.problemOf(cause)
    if (problem === 'missing') return this.#missing(toError(cause).message, cause)
    if (problem === 'hidden') return new KeyTableError(access.resource, toError(cause).message)
    if (problem !== 'denied') return undefined
    const advice = `Let a user with the privilege create it, and grant SELECT, INSERT, UPDATE and DELETE on it:\n${this.schema}`
    return new KeyTableError(access.resource, `${toError(cause).message}. ${advice}`, { cause })
  }

  #missing(what: string, cause?: unknown): KeyTableError {
    const advice = `Set the option keys.create to true, or run these statements:\n${this.schema}`
    return new KeyTableError(this.#parts.access.resource, `${what}. ${advice}`, { cause })
  }
}
