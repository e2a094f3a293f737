import { ConcordatError, systemClock, waitAtMost } from '../../base/index.ts'
import { HiddenRowsError } from '../../databases/postgres/index.ts'
import type { Send } from '../../databases/sql/index.ts'
import {
  type Ask,
  askThrough,
  insertNew,
  isRetryable,
  NestedTransactionOpenError,
  outside,
  type RunStatement,
  type SqlKind,
} from '../../databases/sql/index.ts'
import type { RowVisibility } from './row-visibility.ts'
import { SECOND_SESSION_MS, type TableSessions } from './table-sessions.ts'

export interface TablesPlan {
  /** What the tables are for, such as `sagas`. */
  readonly what: string
  /** Idempotent statements that create the tables. */
  readonly schema: readonly string[]
  /** The quoted names of all the tables. */
  readonly tables: readonly string[]
  /** The table that stores the schema version. Its name ends in `_meta`, and the other tables share its prefix. */
  readonly meta: string
  /** The schema version. A release rejects any other version. */
  readonly version: number
  /** Tables that later releases added without changing the version. They must exist too. */
  readonly added?: readonly string[]
  readonly error: (message: string, options?: ErrorOptions) => ConcordatError
}

export interface SetupParts {
  readonly kind: SqlKind
  readonly plan: TablesPlan
  readonly sessions: TableSessions
  readonly visibility: RowVisibility
  /** Runs `work` in a new transaction, without qualifying table names. */
  readonly run: <T>(work: (send: Send) => Promise<T>) => Promise<T>
}

/**
 * Checks the tables, and creates them if that is allowed.
 *
 * The first transaction that uses the tables must not need a second session: in a burst, every session could belong to
 * a transaction that is waiting for another. So the check runs in that transaction's own session. Two things can't be
 * done there, and are done in an early check before the pool's next use: finding the pool's default schema, which the
 * transaction may have changed, and creating the tables, which would implicitly commit a MySQL transaction.
 */
export class TableSetup {
  mayCreate = false
  readonly #parts: SetupParts
  #isOpen = false
  #opening: Promise<void> | undefined
  /**
   * Resolves to whether the early check found usable tables. Set only once that check has its session, which a caller
   * may be holding.
   */
  #early: Promise<boolean> | undefined

  constructor(parts: SetupParts) {
    this.#parts = parts
    this.#scheduleEarly()
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  get schema(): string {
    return this.#statements.map((statement) => `${statement};\n`).join('')
  }

  /** For a caller that holds no session. */
  open(create: boolean): Promise<void> {
    if (this.#isOpen) return Promise.resolve()
    this.#opening ??= this.#open(create).finally(() => {
      // Allow a retry after a failure: the tables may have been created by then.
      this.#opening = undefined
    })
    return this.#opening
  }

  /** For a caller in a transaction. @param send must not qualify table names */
  async openIn(send: Send, create: boolean): Promise<void> {
    const ask = askThrough(send)
    // Takes the caller's session, if it has none yet. That starts the early check.
    if (this.#early === undefined && this.#parts.sessions.facts === undefined) await ask('SELECT 1 AS value')
    const wasUsable = await this.#early
    if (this.#isOpen) return
    try {
      await this.#check(ask, false, wasUsable)
      this.#isOpen = true
    } catch (error) {
      if (error instanceof NestedTransactionOpenError) throw error
      // The tables were dropped, or their schema is new. Handling that requires a fresh session.
      const opening = this.open(create).then(() => true)
      const isOpen = await (create ? opening : waitAtMost(systemClock, SECOND_SESSION_MS, opening))
      if (isOpen === undefined) throw this.#explain(error)
    }
  }

  async #open(create: boolean): Promise<void> {
    const check = (): Promise<void> => this.#parts.run((send) => this.#check(askThrough(send), true))
    try {
      await check().catch(async (error: unknown) => {
        if (!create || error instanceof Unusable) throw error
        await this.#create()
        await check()
      })
    } catch (error) {
      throw this.#explain(error)
    }
    this.#isOpen = true
  }

  async #create(): Promise<void> {
    const { kind, sessions, run } = this.#parts
    const sendAll = async (send: Send): Promise<void> => {
      for (const statement of this.#creation) await send(statement)
    }
    // MySQL does not support DDL in transactions.
    await (kind === 'postgres' ? run(sendAll) : outside(() => sendAll(sessions.overPool)))
  }

  #scheduleEarly(): void {
    const { watch } = this.#parts.sessions
    watch?.beforeNextUse(() => {
      if (this.#isOpen || this.#opening !== undefined) return undefined
      const early: Promise<boolean> = watch
        .inSession((run) => {
          this.#early = early
          return this.#prepare(run)
        })
        .catch((error: unknown) => {
          // The first real use reports it.
          if (isRetryable(error)) this.#scheduleEarly()
          return false
        })
      // The application may be about to run a migration, or to take a snapshot that would not include new tables.
      return this.mayCreate ? early : undefined
    })
  }

  async #prepare(run: RunStatement): Promise<boolean> {
    const ask: Ask = async (sql) => (await run(sql))[0]?.value
    const isUsable = (): Promise<boolean> =>
      this.#check(ask, true).then(
        () => true,
        (error: unknown) => (isRetryable(error) ? Promise.reject(error) : false),
      )
    if (await isUsable()) return true
    if (!this.mayCreate) return false
    // PostgreSQL runs the statements of one string in one transaction.
    for (const sql of this.#parts.kind === 'postgres' ? [this.#creation.join(';\n')] : this.#creation) await run(sql)
    return isUsable()
  }

  /** @param isVersionKnown skips reading a row, which would make InnoDB take the caller's snapshot early */
  async #check(ask: Ask, isFresh: boolean, isVersionKnown = false): Promise<void> {
    const { what, meta, version, added = [], error } = this.#parts.plan
    const location = await this.#parts.sessions.locate(ask, isFresh)
    // In a fresh session, let the database report what is missing. Any other session might find tables in the wrong
    // schema.
    if (location === undefined && !isFresh) throw new Error(`the table ${meta} does not exist`)
    const read = (sql: string): Promise<unknown> => ask(location?.qualifyText(sql) ?? sql)
    for (const table of isVersionKnown ? [meta] : added) await read(`SELECT 1 AS value FROM ${table} WHERE 1 = 0`)
    if (isVersionKnown) return
    const found = await read(`SELECT version AS value FROM ${meta} WHERE one = 1 LIMIT 1`)
    // Emptied tables have no version, and neither has a copy of the schema alone.
    if (found === undefined)
      return this.#parts.visibility.assert(read).catch((thrown: unknown) => {
        throw thrown instanceof ConcordatError && thrown.cause instanceof HiddenRowsError
          ? new Unusable(thrown)
          : thrown
      })
    if (Number(found) === version) return
    throw new Unusable(error(`the tables of the ${what} have version ${found}, and this release needs ${version}`))
  }

  #explain(cause: unknown): Error {
    if (cause instanceof Unusable) return cause.reported
    const { what, error } = this.#parts.plan
    const advice = `Create them with these statements, or set the option create to true:\n${this.schema}`
    return error(`the tables of the ${what} can't be used: ${(cause as Error).message}. ${advice}`, { cause })
  }

  get #statements(): readonly string[] {
    const { kind, plan } = this.#parts
    return [...plan.schema, insertNew(kind, `${plan.meta} (one, version)`, `VALUES (1, ${plan.version})`)]
  }

  get #creation(): readonly string[] {
    const { kind, plan } = this.#parts
    // IF NOT EXISTS alone fails in PostgreSQL if two processes run it at the same time.
    const lock = `SELECT pg_advisory_xact_lock(hashtext('concordat ${plan.what}'))`
    return kind === 'postgres' ? [lock, ...this.#statements] : this.#statements
  }
}

/** Wraps an error about tables that exist, which is reported without the advice on creating the tables. */
class Unusable extends Error {
  readonly reported: Error

  constructor(reported: Error) {
    super(reported.message)
    this.reported = reported
  }
}
