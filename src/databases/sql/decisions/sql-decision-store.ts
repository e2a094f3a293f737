import { assert, toError } from '../../../base/index.ts'
import { type Access, CALL_MS_MAX, type PooledSession, withSession } from '../pooled-session.ts'
import { insertNew, quoted } from '../tables/dialect.ts'
import {
  type CommitRow,
  type DecidingSession,
  type DecisionStore,
  type DecisionStoreOptions,
  type DecisionTables,
  DecisionTablesError,
  type DeferredCommitRow,
  type InsertResult,
} from './decision-store.ts'
import { type DecisionDialect, type Query, SqlDecisionTables, type TableNames, VERSION } from './sql-decision-tables.ts'

/** A `DecisionStore` in PostgreSQL, MySQL or MariaDB. */
export class SqlDecisionStore<Session extends PooledSession> implements DecisionStore {
  readonly #access: Access<Session>
  readonly #queryIn: (session: Session) => Query
  readonly #dialect: DecisionDialect<Session>
  readonly #options: DecisionStoreOptions
  /** With their schema, so that `SET search_path` or `USE` in a branch can't redirect the commit row. */
  #names: TableNames | undefined
  #isOpen = false

  constructor(
    access: Access<Session>,
    queryIn: (session: Session) => Query,
    dialect: DecisionDialect<Session>,
    options: DecisionStoreOptions,
  ) {
    this.#access = access
    this.#queryIn = queryIn
    this.#dialect = dialect
    this.#options = options
  }

  get schema(): string {
    return this.#creation.map((statement) => `${statement};\n`).join('')
  }

  async transact<T>(work: (tables: DecisionTables) => Promise<T>): Promise<T> {
    const wasOpen = this.#isOpen
    const done = await withSession(this.#access, CALL_MS_MAX, (session) => this.#transact(session, work)).catch(
      async (error) => {
        const { cause } = toError(error)
        const unusable = cause instanceof DecisionTablesError ? cause : this.#unusable(cause)
        // The tables may be created again meanwhile.
        if (unusable !== undefined) this.#isOpen = false
        // Row-level security may have been enabled. Opening the tables again examines its policies.
        if (wasOpen && this.#dialect.problemOf(cause) === 'denied') return { result: await this.transact(work) }
        throw unusable ?? error
      },
    )
    if (done === undefined) throw this.#missing(`${this.#options.table} does not exist, or is incomplete`)
    return done.result
  }

  isLockTimeout(error: unknown): boolean {
    return this.#dialect.problemOf(toError(error).cause) === 'lockTimeout'
  }

  insertCommitRow(branch: DecidingSession, row: CommitRow): Promise<InsertResult> {
    assert(this.#names !== undefined, 'a txid is claimed before its commit row is inserted')
    return branch.insertCommitRow(this.#names.decision, row)
  }

  deferCommitRow(branch: DecidingSession, row: CommitRow): DeferredCommitRow | undefined {
    return this.#names && branch.deferCommitRow?.(this.#names.decision, row)
  }

  /** @returns undefined if there are no tables. An error would close the session */
  async #transact<T>(
    session: Session,
    work: (tables: DecisionTables) => Promise<T>,
  ): Promise<{ readonly result: T } | undefined> {
    const query = this.#queryIn(session)
    const names = this.#isOpen ? this.#names : await this.#open(query)
    if (names === undefined) return undefined
    try {
      await this.#dialect.begin(query, session, Object.values(names))
      const result = await work(new SqlDecisionTables(this.#access.resource, query, this.#dialect, names))
      // With MySQL's `completion_type = CHAIN` a plain COMMIT would begin another transaction.
      await query('COMMIT AND NO CHAIN')
      return { result }
    } catch (error) {
      // After any other error the session is closed.
      if (this.#access.errors.isRefusal(error)) await query('ROLLBACK AND NO CHAIN')
      throw error
    }
  }

  async #open(query: Query): Promise<TableNames | undefined> {
    let names = await this.#find(query)
    if (names === undefined && this.#options.create) {
      await this.#dialect.create(query, this.#creation)
      names = await this.#find(query)
    }
    this.#isOpen = names !== undefined
    this.#names = names ?? this.#names
    return names
  }

  /** The row of the meta table is created last, so it proves that the others exist. */
  async #find(query: Query): Promise<TableNames | undefined> {
    const { table } = this.#options
    const given = this.#namesOf(table, '')
    const schema = await this.#dialect.locate(query, given.meta, Object.values(given))
    if (schema === undefined) return undefined
    const names = this.#namesOf(table.split('.').at(-1)!, `${schema}.`)
    return (await query(`SELECT 1 FROM ${names.meta} LIMIT 1`)).length > 0 ? names : undefined
  }

  get #creation(): readonly string[] {
    const { kind, schema, randomId } = this.#dialect
    const names = this.#namesOf(this.#options.table, '')
    const meta = `${names.meta} (one, version, id, watermark_ms, cleaned_ms)`
    return [...schema(names), insertNew(kind, meta, `VALUES (1, ${VERSION}, ${randomId}, 0, 0)`)]
  }

  #namesOf(table: string, prefix: string): TableNames {
    const name = (suffix: string): string => `${prefix}${quoted(this.#dialect.kind, `${table}${suffix}`)}`
    return { decision: name(''), claim: name('_claim'), meta: name('_meta') }
  }

  #unusable(cause: unknown): DecisionTablesError | undefined {
    const problem = this.#dialect.problemOf(cause)
    if (problem === 'missing') return this.#missing(toError(cause).message, cause)
    if (problem === 'hidden') return new DecisionTablesError(this.#access.resource, toError(cause).message)
    if (problem !== 'denied') return undefined
    const creation = `. If they do not exist, let a user with the privilege create them:\n${this.schema}`
    const advice = `Grant SELECT, INSERT, UPDATE and DELETE on all three to this user${this.#options.ifMissing === undefined ? creation : ''}`
    return new DecisionTablesError(this.#access.resource, `${toError(cause).message}. ${advice}`, { cause })
  }

  #missing(what: string, cause?: unknown): DecisionTablesError {
    const advice = this.#options.ifMissing ?? `Set the option create to true, or run these statements:\n${this.schema}`
    return new DecisionTablesError(this.#access.resource, `${what}. ${advice}`, { cause })
  }
}
