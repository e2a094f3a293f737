// A foreign table is eager if its wrapper may commit each write at once, as `mysql_fdw` does. P10: no rollback undoes such a write, and
// the lock that shows it is gone after an error. So the check before the commit is too late. Under `strict`, a write that names an eager
// table is refused, and a branch in a database with such a server looks for the lock after each statement.
import { classify, type Syntax } from '../sql/index.ts'
import { MAY_COMMIT_AT_ONCE, MAY_READ_WRAPPERS } from './branch/foreign-writes.ts'
import { literal, type Run } from './driver.ts'
import { isRefusal } from './errors.ts'

/** The quoted names of eager tables, by each spelling that can mean no other table, and in `ANY_SCHEMA`. */
export type EagerTables = ReadonlyMap<string, string>

const ANY_SCHEMA = ''

/** A role without the privileges would fill the server's log with errors. */
const MAY_HAVE_ANY = `SELECT ${MAY_READ_WRAPPERS} AND pg_relation_size('pg_catalog.pg_foreign_server', 'main') > 0 AS possible`

const SERVERS = `pg_catalog.pg_foreign_server s JOIN pg_catalog.pg_foreign_data_wrapper w ON w.oid = srvfdw AND ${MAY_COMMIT_AT_ONCE}`

/** @param unqualified the condition under which the name without a schema means the table `c` */
const listing = (unqualified: string): string => `
  SELECT nspname::text, relname::text, format('%I.%I', nspname, relname) AS quoted, ${unqualified} AS unqualified
  FROM ${SERVERS} JOIN pg_catalog.pg_foreign_table ON ftserver = s.oid
  JOIN pg_catalog.pg_class c ON c.oid = ftrelid JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace`
const IN_ANY_SESSION = listing(
  'NOT EXISTS (SELECT FROM pg_catalog.pg_class other WHERE other.relname = c.relname AND other.oid <> c.oid)',
)
const IN_THIS_SESSION = listing('pg_table_is_visible(c.oid)')

const PART = String.raw`"(?:[^"]|"")+"|[\w$\x80-\uffff]+`
const PARTS = new RegExp(PART, 'g')
const NAME = String.raw`(?:${PART})(?:\s*\.\s*(?:${PART})){0,2}`
/** The beginning of a statement, also in a DO block. */
const START = String.raw`(?:^|;|\b(?:begin|then|else|loop)\s+)`
const TARGET = String.raw`\s*(?:only\b\s*(?:\(\s*)?)?(${NAME})`
const TARGETS = new RegExp(`(?:^|,)${TARGET}`, 'gi')
/** Captures a name, or the list of a TRUNCATE. It also matches other quoted names, to skip their contents. */
const WRITES = new RegExp(
  [
    '"[^"]*"',
    String.raw`(?:\b(?:insert\s+into|update(?<!\b(?:for|key|do)\s+update)|delete\s+from)|(?:^|;)copy)\b${TARGET}`,
    String.raw`${START}truncate(?:\s+table)?\b((?:"[^"]*"|[^;"])*)`,
  ].join('|'),
  'gi',
)

/** No lookup can precede these: they may change the search path, end a failure, or have to run before the snapshot that it takes. */
const BARRIER = new RegExp(
  [
    String.raw`${START}(?:re)?set\s+(?:(?:local|session)\s+)?"?(?:search_path|schema|role|session|authorization|transaction|all\b)`,
    String.raw`${START}(?:rollback|lock)\b`,
    String.raw`^(?=[^;]*;)[\s\S]*\bset_config\b`,
  ].join('|'),
  'i',
)

/** @returns `noServer` if no table can be eager, and undefined if the server refuses to answer */
export async function readEagerTables(run: Run): Promise<EagerTables | 'noServer' | undefined> {
  try {
    const isPossible = (await run(MAY_HAVE_ANY)).rows[0]?.possible === true
    const hasServer = isPossible && (await run(`SELECT 1 FROM ${SERVERS}`)).rows.length > 0
    return hasServer ? await list(run, IN_ANY_SESSION) : 'noServer'
  } catch (error) {
    if (isRefusal(error)) return undefined
    throw error
  }
}

/** The first of `tables` that the SQL writes by name. With a `BARRIER`, a name without a schema may mean any of them. */
export function eagerTableIn(text: string, syntax: Syntax, tables: EagerTables): string | undefined {
  if (tables.size === 0) return undefined
  const code = codeOf(text, syntax)
  const targets = targetsIn(code)
  return firstOf(BARRIER.test(code) ? targets.map((parts) => [ANY_SCHEMA, ...parts].slice(-2)) : targets, tables)
}

/** The same, by the catalog and the search path of the session that is about to run the SQL. */
export async function lookUpEagerTable(text: string, syntax: Syntax, run: Run): Promise<string | undefined> {
  const code = codeOf(text, syntax)
  const targets = targetsIn(code)
  if (targets.length === 0 || BARRIER.test(code)) return undefined
  // Only an E string means the same with any `standard_conforming_strings`.
  const names = new Set(targets.map((parts) => `E${literal(parts.at(-1)!.replaceAll('\\', '\\\\'))}`))
  return firstOf(targets, await list(run, `${IN_THIS_SESSION} WHERE relname IN (${[...names].join()})`))
}

function codeOf(text: string, syntax: Syntax): string {
  return classify(text, syntax)
    .executed.map(({ sql }) => sql)
    .join(';')
}

async function list(run: Run, query: string): Promise<EagerTables> {
  const tables = new Map<string, string>()
  for (const { nspname, relname, quoted, unqualified } of (await run(query)).rows) {
    for (const schema of [nspname, ANY_SCHEMA]) tables.set(keyOf([schema, relname]), String(quoted))
    if (unqualified === true) tables.set(keyOf([relname]), String(quoted))
  }
  return tables
}

/** The written tables, each as its name, after its schema if that is given. */
function targetsIn(code: string): string[][] {
  return [...code.matchAll(WRITES)]
    .flatMap(([, name, names = '']) => name ?? [...names.matchAll(TARGETS)].map(([, each]) => each!))
    .map((name) => name.match(PARTS)!.slice(-2).map(unquoted))
}

function firstOf(targets: readonly string[][], tables: EagerTables): string | undefined {
  return targets.map((parts) => tables.get(keyOf(parts))).find((table) => table !== undefined)
}

function keyOf(parts: readonly unknown[]): string {
  return parts.join('\0')
}

function unquoted(part: string): string {
  if (part.startsWith('"')) return part.slice(1, -1).replaceAll('""', '"')
  return part.replace(/[A-Z]+/g, (letters) => letters.toLowerCase())
}
