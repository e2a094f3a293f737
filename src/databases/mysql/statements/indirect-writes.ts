// Whether statements may reach a non-transactional table through triggers, routines and views, as far as the catalog shows.
import { isPlainRead } from '../../sql/index.ts'
import { NO_LIMIT } from '../own-statements.ts'
import type { Run } from '../shapes.ts'
import { CREATES_TEMPORARY } from './session-status.ts'
import { asRun, type RunAside } from './side-connection.ts'
import { NON_TRANSACTIONAL_ENGINES } from './table-engines.ts'
import { writtenTables } from './written-tables.ts'

const SYSTEM = "('mysql', 'sys', 'information_schema', 'performance_schema')"
const NON_TRANSACTIONAL = `SELECT table_name AS name FROM information_schema.tables
  WHERE engine IN (${NON_TRANSACTIONAL_ENGINES}) AND table_schema NOT IN ${SYSTEM} ${NO_LIMIT}`

/** Each has the name by which a statement reaches it. */
const STORED_PROGRAMS = [
  'event_object_table AS name, action_statement AS body FROM information_schema.triggers WHERE trigger_schema',
  'routine_name AS name, routine_definition AS body FROM information_schema.routines WHERE routine_schema',
  'table_name AS name, view_definition AS body FROM information_schema.views WHERE table_schema',
].map((source) => `SELECT ${source} NOT IN ${SYSTEM} ${NO_LIMIT}`)

/**
 * The warning about an incomplete rollback names no table, and a temporary MEMORY table causes it too. That explains it if the session has
 * created a temporary table, and no statement leads to a permanent non-transactional one. Any mention in a stored program counts.
 *
 * @param temporary the targets that are known to be temporary
 */
export async function wroteOnlyTemporary(
  run: Run,
  statements: readonly string[],
  temporary: ReadonlySet<string>,
  hasCreatedTemporary: boolean,
): Promise<boolean> {
  const bodies = await reachedPrograms(run, statements)
  if (!hasCreatedTemporary && temporary.size === 0 && !bodies.some((body) => CREATES_TEMPORARY.test(body))) return false
  return !(await mayWritePermanent(run, statements, temporary, bodies))
}

/** Whether a statement, or a stored program that it may run, leads to a permanent non-transactional table. */
export async function mayWritePermanent(
  run: Run,
  statements: readonly string[],
  temporary: ReadonlySet<string>,
  knownBodies?: readonly string[],
): Promise<boolean> {
  const bodies = knownBodies ?? (await reachedPrograms(run, statements))
  return [...statements, ...bodies].some(isOpaque) || mentionsPermanent(run, statements, temporary, bodies)
}

function isOpaque(text: string): boolean {
  return text === '' || /\bexecute\b/i.test(text)
}

async function mentionsPermanent(
  run: Run,
  statements: readonly string[],
  temporary: ReadonlySet<string>,
  bodies: readonly string[],
): Promise<boolean> {
  const targets = statements.flatMap(writtenTables).flatMap(({ table }) => (temporary.has(table) ? [] : [table]))
  // MariaDB runs compound statements outside of stored programs too.
  const compound = statements.filter((text) => /^(?:if|else|elseif|case|when|while|repeat|loop|for)\b/i.test(text))
  const suspects = [...targets, ...compound, ...bodies]
  const tables = await run(NON_TRANSACTIONAL)
  return tables.some(({ name }) => suspects.some(mentions(name)))
}

/**
 * `mayWritePermanent` for a lost session, whose rollback has reported nothing. A released program retries after such a loss, so SQL that
 * can't be read is suspect only under `strict`, and only if the server has a non-transactional table.
 *
 * @param statements undefined if there were too many to keep
 * @throws if the server does not answer
 */
export async function mayHaveWrittenPermanent(
  runAside: RunAside,
  statements: readonly string[] | undefined,
  temporary: ReadonlySet<string>,
  isStrict: boolean,
): Promise<boolean> {
  const run = asRun(runAside)
  const writes = statements?.filter((statement) => !isPlainRead(statement))
  if (writes?.length === 0 || (await run(NON_TRANSACTIONAL)).length === 0) return false
  if (writes === undefined) return isStrict
  return (isStrict ? mayWritePermanent : mentionsPermanent)(run, writes, temporary, await reachedPrograms(run, writes))
}

/** The bodies of the triggers, routines and views that the statements may run. A hidden body is empty. */
async function reachedPrograms(run: Run, statements: readonly string[]): Promise<readonly string[]> {
  const rows = (await Promise.all(STORED_PROGRAMS.map((sql) => run(sql)))).flat()
  const programs = new Set(rows.map(({ name, body }) => ({ isIn: mentions(name), body: String(body ?? '') })))
  const texts = [statements.join(';')]
  for (const text of texts) {
    for (const program of programs) if (program.isIn(text) && programs.delete(program)) texts.push(program.body)
  }
  return texts.slice(1)
}

function mentions(name: unknown): (text: string) => boolean {
  const form = new RegExp(String.raw`(?<!\w)${String(name).replace(/\W+/g, String.raw`\W+`)}(?!\w)`, 'i')
  return (text) => form.test(text)
}
