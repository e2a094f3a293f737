import { assertAllVisible, HiddenRowsError } from '../../databases/postgres/index.ts'
import type { Ask, SqlKind } from '../../databases/sql/index.ts'

interface Tables {
  /** What they are for, such as `sagas`. */
  readonly what: string
  /** Quoted. */
  readonly tables: readonly string[]
  readonly error: (message: string, options?: ErrorOptions) => Error
}

/** The error codes of PostgreSQL and MySQL for a missing privilege. */
const DENIED_CODES = new Set<unknown>(['42501', 'ER_TABLEACCESS_DENIED_ERROR', 'ER_COLUMNACCESS_DENIED_ERROR'])

/** Whether the database refused a statement because of privileges, or because a policy rejects its new row. */
export function isDenied(error: unknown): boolean {
  return DENIED_CODES.has((error as { readonly code?: unknown }).code)
}

/**
 * PostgreSQL's row-level security filters a SELECT, an UPDATE or a DELETE without an error. A hidden receipt would look
 * like a step that has not run, and a hidden message like one that was published.
 */
export class RowVisibility {
  /** An SQL condition: whether policies apply to the current user in one of the tables. They may still allow every row. */
  readonly isSecured: string
  readonly #plan: Tables
  readonly #findSecured: string | undefined

  constructor(kind: SqlKind, plan: Tables) {
    // Dollar quotes, because the name of a schema is added later, and may contain an apostrophe.
    const names = plan.tables.map((table) => `$table$${table}$table$`)
    const isPostgres = kind === 'postgres'
    this.#plan = plan
    this.isSecured = isPostgres ? `(${names.map(securing).join(' OR ')})` : 'FALSE'
    if (isPostgres) this.#findSecured = `SELECT name FROM unnest(ARRAY[${names}]) AS name WHERE ${securing('name')}`
  }

  /**
   * After statements of the same transaction, this proves that they saw every row: their table locks have kept the
   * policies from changing.
   *
   * @throws the error of the plan if rows may be hidden from the session of `ask`
   */
  async assert(ask: Ask): Promise<void> {
    if (this.#findSecured === undefined) return
    const query = (sql: string): Promise<readonly Record<string, unknown>[]> => rowsOf(ask, sql)
    const secured = (await query(this.#findSecured)).map(({ name }) => String(name))
    if (secured.length === 0) return
    await assertAllVisible(query, secured).catch((cause: unknown) => {
      if (!(cause instanceof HiddenRowsError)) throw cause
      throw this.#plan.error(`the tables of the ${this.#plan.what} can't be used: ${cause.message}`, { cause })
    })
  }
}

function securing(name: string): string {
  return `row_security_active(to_regclass(${name}))`
}

/** Hex-encoded, so that no client encoding or type parser changes the result. */
async function rowsOf(ask: Ask, sql: string): Promise<readonly Record<string, unknown>[]> {
  const json = "coalesce(json_agg(found), '[]')::text"
  const hex = await ask(`SELECT encode(convert_to(${json}, 'UTF8'), 'hex') AS value FROM (${sql}) AS found`)
  return JSON.parse(Buffer.from(String(hex), 'hex').toString())
}
