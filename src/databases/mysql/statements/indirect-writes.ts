// Whether statements may reach a non-transactional table through triggers, routines and views, as far as the catalog shows.
import { CREATES_TEMPORARY, classify, MYSQL_SYNTAX } from '../../sql/index.ts'
import { NO_LIMIT } from '../own-statements.ts'
import type { Row, Run } from '../shapes.ts'
import { asRun, type RunAside } from './side-connection.ts'
import { NON_TRANSACTIONAL_ENGINES } from './table-engines.ts'
import { writtenTables } from './written-tables.ts'

const SYSTEM = "('mysql', 'sys', 'information_schema', 'performance_schema')"
const NON_TRANSACTIONAL = `SELECT table_schema AS db, table_name AS name, DATABASE() AS current_db FROM information_schema.tables
  WHERE engine IN (${NON_TRANSACTIONAL_ENGINES}) AND table_schema NOT IN ${SYSTEM} ${NO_LIMIT}`

/** Each has the name by which a statement reaches it. */
const STORED_PROGRAMS = [
  ['trigger_schema', 'event_object_table', 'action_statement', 'triggers'],
  ['routine_schema', 'routine_name', 'routine_definition', 'routines'],
  ['table_schema', 'table_name', 'view_definition', 'views'],
].map(
  ([db, name, body, table]) =>
    `SELECT ${db} AS db, ${name} AS name, ${body} AS body, '${table}' AS kind FROM information_schema.${table} WHERE ${db} NOT IN ${SYSTEM} ${NO_LIMIT}`,
)

const WRITES = /\b(?:insert|update|delete|replace|call)\b/i

/** What a transaction has sent. */
export interface History {
  readonly statements: readonly string[]
  /** Plain reads, which can write only through a function in a view. */
  readonly reads?: readonly string[]
  /** The targets that are known not to be permanent non-transactional tables. */
  readonly harmless: ReadonlySet<string>
  /** The database of their unqualified names. Default: any. */
  readonly database?: string | undefined
}

/** Statements, or the body of a stored program. A hidden body is empty. */
interface Code {
  readonly text: string
  readonly database: string | undefined
}

/**
 * The warning about an incomplete rollback names no table, and a temporary MEMORY table causes it too. That explains it if the session has
 * created a temporary table, and no statement leads to a permanent non-transactional one. Any mention in a stored program counts.
 */
export async function wroteOnlyTemporary(run: Run, history: History, hasTemporary: boolean): Promise<boolean> {
  const bodies = await reachedPrograms(run, history)
  const mayHaveTemporary = hasTemporary || bodies.some(({ text }) => CREATES_TEMPORARY.test(text))
  return mayHaveTemporary && !(await mayWritePermanent(run, history, bodies))
}

/** Whether a statement, or a stored program that it may run, leads to a permanent non-transactional table. */
export async function mayWritePermanent(run: Run, history: History, knownBodies?: readonly Code[]): Promise<boolean> {
  const bodies = knownBodies ?? (await reachedPrograms(run, history))
  const isOpaque = [codeOf(history), ...bodies].some(({ text }) => /\bexecute\b/i.test(text))
  return isOpaque || bodies.some(({ text }) => text === '') || mentionsPermanent(run, history, bodies)
}

/**
 * The same for a lost session, whose rollback has reported nothing. A released program retries after such a loss, so SQL that can't be read
 * is suspect only under `strict`, and only if the server has a non-transactional table.
 *
 * @param history undefined if there were too many statements to keep
 * @throws if the server does not answer
 */
export async function mayHaveWrittenPermanent(
  runAside: RunAside,
  history: History | undefined,
  { isStrict, hasPoolDatabase }: Readonly<Record<'isStrict' | 'hasPoolDatabase', boolean>>,
): Promise<boolean> {
  const run = asRun(runAside)
  const isPlainRead = (sql: string): boolean => classify(sql, MYSQL_SYNTAX).isPlainRead
  const statements = history?.statements.filter((statement) => !isPlainRead(statement))
  const reads = isStrict && history !== undefined ? history.statements.filter(isPlainRead) : []
  const [table] = statements?.length === 0 && reads.length === 0 ? [] : await run(NON_TRANSACTIONAL)
  if (table === undefined) return false
  if (history === undefined) return isStrict
  // After a USE, a namesake in any database would count. The engine of each target was checked before its statement was sent.
  const scope = hasPoolDatabase
    ? { database: String(table.current_db) }
    : { harmless: new Set(statements!.flatMap(writtenTables).map((target) => target.table)) }
  const writes = { ...history, ...scope, statements: statements!, reads }
  return (isStrict ? mayWritePermanent : mentionsPermanent)(run, writes, await reachedPrograms(run, writes))
}

async function mentionsPermanent(run: Run, history: History, bodies: readonly Code[]): Promise<boolean> {
  const { statements, harmless, database } = history
  const targets = statements.flatMap(writtenTables).flatMap(({ table }) => (harmless.has(table) ? [] : [table]))
  // MariaDB runs compound statements outside of stored programs too.
  const compound = statements.filter((text) => /^(?:if|else|elseif|case|when|while|repeat|loop|for)\b/i.test(text))
  const suspects = [...new Set([...targets, ...compound])].map((text): Code => ({ text, database })).concat(bodies)
  return (await run(NON_TRANSACTIONAL)).some((table) => suspects.some(refersTo(table)))
}

/** The bodies of the triggers, routines and views that the statements may run. */
async function reachedPrograms(run: Run, history: History): Promise<readonly Code[]> {
  const rows = (await Promise.all(STORED_PROGRAMS.map((sql) => run(sql)))).flat()
  // A read runs no trigger, and passes through views and functions until one of them writes. A hidden one counts as harmless here.
  const callable = rows.filter(({ kind }) => kind !== 'triggers')
  const writing = callable.filter(({ kind, body }) => kind === 'routines' && WRITES.test(String(body)))
  const reads = codeOf({ ...history, statements: history.reads ?? [] })
  const reading = reachedFrom(
    [reads],
    callable.filter((row) => !writing.includes(row)),
  )
  const called = writing.filter((row) => reading.some(refersTo(row))).map(bodyOf)
  return [...called, ...reachedFrom([codeOf(history), ...called], rows)]
}

function reachedFrom(roots: readonly Code[], rows: readonly Row[]): readonly Code[] {
  const programs = new Set(rows.map((row) => ({ isIn: refersTo(row), ...bodyOf(row) })))
  const reached = [...roots]
  for (const code of reached) {
    for (const program of programs) if (program.isIn(code) && programs.delete(program)) reached.push(program)
  }
  return reached.slice(roots.length)
}

function bodyOf({ body, db }: Row): Code {
  return { text: String(body ?? ''), database: String(db) }
}

function codeOf({ statements, database }: History): Code {
  return { text: statements.join(';'), database }
}

function refersTo({ db, name }: Row): (code: Code) => boolean {
  const [hasName, hasDatabase] = [wordOf(name), wordOf(db)]
  const isIn = (database: string | undefined): boolean =>
    database === undefined || database.toLowerCase() === String(db).toLowerCase()
  return ({ text, database }) => hasName.test(text) && (isIn(database) || hasDatabase.test(text))
}

/** Quotes may be doubled. The bound keeps the search linear, and exceeds any part of a name. */
function wordOf(name: unknown): RegExp {
  return new RegExp(String.raw`(?<!\w)${String(name).replace(/\W+/g, String.raw`\W{1,128}`)}(?!\w)`, 'i')
}
