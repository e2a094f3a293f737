import { systemClock, toError } from '../../../base/index.ts'
import { errnoOf, isDenied, isInaccessible } from '../errors.ts'
import type { Run } from '../shapes.ts'
import type { SessionStatus } from './session-status.ts'
import { asRun, type RunAside, SideQueries } from './side-connection.ts'
import { namesIn, type Target } from './written-tables.ts'

/** For this long, a change of a table's engine by another pool goes unnoticed. A rollback still reports a write that stayed. */
const TRUSTED_MS = 10_000
const TABLES_MAX = 10_000

/** The name is no table's name. The application's own statement gets the better error. */
const BAD_NAME: ReadonlySet<number | undefined> = new Set([1059, 1064, 1102, 1103, 1109])

const ENGINE = /^\).*? ENGINE=(\w+)/m
export const NON_TRANSACTIONAL_ENGINES = "SELECT engine FROM information_schema.engines WHERE transactions = 'NO'"

/**
 * - `accepted`: it is transactional, or only a rollback can tell, as for a view.
 * - `unwritten`: it does not exist, or lacks the target's column.
 * - `hidden`: the user may not read its definition, or a lookup in another connection has failed or cannot tell.
 */
export type TableKind =
  | { readonly kind: 'accepted' | 'temporary' | 'unwritten' }
  | { readonly kind: 'hidden'; readonly cause: Error }
  | { readonly kind: 'nonTransactional'; readonly engine: string }

/** The tables of a pool that were recently accepted. Other findings are not kept, so a converted table works at once. */
export class TableEngines {
  readonly sideQueries = new SideQueries()
  readonly #trustedUntilMs = new Map<string, number>()

  isTrusted(key: string): boolean {
    return systemClock.monotonicMs() < (this.#trustedUntilMs.get(key) ?? 0)
  }

  trust(key: string): void {
    if (this.#trustedUntilMs.size >= TABLES_MAX) this.forget()
    this.#trustedUntilMs.set(key, systemClock.monotonicMs() + TRUSTED_MS)
  }

  forget(): void {
    this.#trustedUntilMs.clear()
    this.sideQueries.forget()
  }
}

/** It avoids `information_schema.tables`, which lacks temporary tables, and in MySQL would start the transaction's snapshot early. */
export async function kindOf(run: Run, { table, column }: Target): Promise<TableKind> {
  let definition = await definitionOf(run, table)
  if (typeof definition !== 'string') return definition
  if (definition.startsWith('CREATE TEMPORARY')) return { kind: 'temporary' }
  if (!ENGINE.test(definition)) definition = await fullDefinitionOf(run, table)
  if (typeof definition !== 'string') return definition
  const engine = ENGINE.exec(definition)?.[1]
  if (engine === undefined || engine === 'InnoDB') return { kind: 'accepted' }
  const columns = definition.split('\n').map((line) => namesIn(line.toLowerCase())[0])
  if (column !== undefined && !columns.includes(column.toLowerCase())) return { kind: 'unwritten' }
  const found = await run(`${NON_TRANSACTIONAL_ENGINES} AND engine = '${engine}' LIMIT 1`)
  return found.length === 0 ? { kind: 'accepted' } : { kind: 'nonTransactional', engine }
}

/** Leaves the session undisturbed, but lacks its temporary tables and roles. */
export async function kindAside(runAside: RunAside, status: SessionStatus, target: Target): Promise<TableKind> {
  const run = asRun(runAside, ["SET SESSION sql_mode = 'ANSI_QUOTES'", status.useStatement].filter(Boolean))
  try {
    const shown = await kindOf(run, target)
    const found = shown.kind === 'hidden' ? await hiddenKindOf(run, runAside, target) : shown
    // A role of the session may see more.
    if (found.kind === 'unwritten') return shown
    if (found.kind !== 'nonTransactional' || !status.mayHaveTemporaryTables) return found
    return { kind: 'hidden', cause: new Error(`it is ${found.engine}, unless a temporary table has the same name`) }
  } catch (error) {
    return { kind: 'hidden', cause: toError(error) }
  }
}

/** For a user with only column privileges. In MySQL, another connection must ask, for the sake of the snapshot. */
export async function hiddenKindOf(run: Run, runAside: RunAside, { table, column }: Target): Promise<TableKind> {
  const [session = {}] = await run('SELECT DATABASE() AS db, CURRENT_ROLE() AS roles, VERSION() AS version LIMIT 1')
  const [name = '', database = String(session.db)] = namesIn(table).toReversed()
  const where = `WHERE table_schema = ${literal(database)} AND table_name = ${literal(name)}`
  const isWritten =
    column === undefined
      ? 'TRUE'
      : `EXISTS (SELECT 1 FROM information_schema.columns ${where} AND column_name = ${literal(column)})`
  const sql = `SELECT engine AS name, engine IN (${NON_TRANSACTIONAL_ENGINES}) AS unsafe, ${isWritten} AS written
    FROM information_schema.tables ${where} LIMIT 1`
  const isMariadb = /mariadb/i.test(String(session.version))
  const rows = await (isMariadb ? run(sql) : runAside([`SET ROLE ${String(session.roles)}`, sql]))
  if (rows instanceof Error) return { kind: 'hidden', cause: rows }
  const [row] = rows
  if (row !== undefined && row.unsafe !== 1) return { kind: 'accepted' }
  return row?.written === 1 ? { kind: 'nonTransactional', engine: String(row.name) } : { kind: 'unwritten' }
}

/** Valid in every SQL mode and character set. */
function literal(name: string): string {
  return `_utf8mb3 X'${Buffer.from(name).toString('hex')}'`
}

/** @returns the table's kind if there is no definition to read */
async function definitionOf(run: Run, table: string): Promise<string | TableKind> {
  try {
    const definition = (await run(`SHOW CREATE TABLE ${table}`))[0]?.['Create Table']
    return definition === undefined ? { kind: 'accepted' } : String(definition)
  } catch (error) {
    if (isDenied(error)) return { kind: 'hidden', cause: error as Error }
    if (isInaccessible(error) || BAD_NAME.has(errnoOf(error))) return { kind: 'unwritten' }
    throw error
  }
}

/** SQL modes such as ANSI omit the engine. The statements are queued together, so that nothing else runs in the other mode. */
async function fullDefinitionOf(run: Run, table: string): Promise<string | TableKind> {
  const changing = run("SET @concordat_mode = @@SESSION.sql_mode, SESSION sql_mode = 'ANSI_QUOTES'")
  const reading = definitionOf(run, table)
  await Promise.all([changing, reading.catch(() => {}), run('SET SESSION sql_mode = @concordat_mode')])
  return reading
}
