// A foreign table is eager if its wrapper may commit each write at once, as `mysql_fdw` does. P10: no rollback undoes such a write, and
// the lock that shows it is gone after an error. So the check before the commit is too late. Under `strict`, a write that names an eager
// table is refused, and a branch in a database with such tables looks for the lock after each statement.
import type { Syntax } from '../sql/index.ts'
import { MAY_COMMIT_AT_ONCE, MAY_READ_WRAPPERS } from './branch/foreign-writes.ts'
import { codeOf } from './dblink-calls.ts'
import type { Run } from './driver.ts'
import { firstRowIfAllowed } from './privileges.ts'

/** For this long, only the check before the commit notices a write to a new table. */
export const EAGER_TABLES_MS = 10_000

/** The quoted names of eager tables, by each spelling that can mean no other table. */
export type EagerTables = ReadonlyMap<string, string>

/** A role without the privileges would fill the server's log with errors. */
const MAY_HAVE_ANY = `SELECT ${MAY_READ_WRAPPERS} AND pg_relation_size('pg_catalog.pg_foreign_table', 'main') > 0 AS possible`

const LIST = `SELECT json_agg(json_build_array(nspname, relname, format('%I.%I', nspname, relname),
    NOT EXISTS (SELECT FROM pg_catalog.pg_class other WHERE other.relname = c.relname AND other.oid <> c.oid)))::text AS tables
  FROM pg_catalog.pg_foreign_table JOIN pg_catalog.pg_class c ON c.oid = ftrelid JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
  JOIN pg_catalog.pg_foreign_server s ON s.oid = ftserver JOIN pg_catalog.pg_foreign_data_wrapper w ON w.oid = srvfdw
  WHERE ${MAY_COMMIT_AT_ONCE}`

type Listed = readonly [schema: string, table: string, quoted: string, isUnique: boolean]

const PART = String.raw`"(?:[^"]|"")+"|[\w$\x80-\uffff]+`
const PARTS = new RegExp(PART, 'g')
const NAME = String.raw`(?:${PART})(?:\s*\.\s*(?:${PART})){0,2}`
/** It also matches other quoted names, to skip their contents. */
const WRITES = new RegExp(
  String.raw`"[^"]*"|(?:\b(?:insert\s+into|update|delete\s+from)|(?:^|;)(?:truncate(?:\s+table)?|copy))\b(?:\s+only\b)?\s*(${NAME})`,
  'gi',
)

/** The tags of statements that write nothing. A query after them would take the snapshot, before a `SET TRANSACTION` or a `LOCK`. */
const INERT = /^(?:SET|RESET|SHOW|LOCK|SAVEPOINT|RELEASE|ROLLBACK|null)\b/

export async function readEagerTables(run: Run): Promise<EagerTables> {
  const isPossible = (await firstRowIfAllowed(run, MAY_HAVE_ANY))?.possible === true
  const listed: Listed[] = isPossible ? JSON.parse(String((await firstRowIfAllowed(run, LIST))?.tables ?? '[]')) : []
  const tables = new Map<string, string>()
  for (const [schema, table, quoted, isUnique] of listed) {
    tables.set(keyOf([schema, table]), quoted)
    if (isUnique) tables.set(keyOf([table]), quoted)
  }
  return tables
}

/** The first of `tables` that the SQL writes by name. */
export function eagerTableIn(text: string, syntax: Syntax, tables: EagerTables): string | undefined {
  if (tables.size === 0) return undefined
  for (const [, name] of codeOf(text, syntax).matchAll(WRITES)) {
    const table = name && tables.get(keyOf(name.match(PARTS)!.slice(-2).map(unquoted)))
    if (table !== undefined) return table
  }
  return undefined
}

/** @param commands the tags of a statement; a stream has none, and the session cannot answer until it ends */
export function mayHaveLocked(commands: readonly string[]): boolean {
  return !commands.every((tag) => INERT.test(tag))
}

function keyOf(parts: readonly string[]): string {
  return parts.join('\0')
}

function unquoted(part: string): string {
  if (part.startsWith('"')) return part.slice(1, -1).replaceAll('""', '"')
  return part.replace(/[A-Z]+/g, (letters) => letters.toLowerCase())
}
