// A foreign table is eager if its wrapper may commit each write at once, as `mysql_fdw` does. P10: no rollback undoes such a write, and
// the lock that shows it is gone after an error. So the check before the commit is too late. Under `strict`, a write that names an eager
// table is refused, and a branch in a database with such tables looks for the lock after each statement.
import type { Syntax } from '../sql/index.ts'
import { MAY_COMMIT_AT_ONCE, MAY_READ_WRAPPERS } from './branch/foreign-writes.ts'
import { codeOf } from './dblink-calls.ts'
import type { Run } from './driver.ts'
import { isRefusal } from './errors.ts'

/** For this long, only the check before the commit notices a write to a new table. */
export const EAGER_TABLES_MS = 10_000

/** The quoted names of eager tables, by each spelling that can mean no other table. */
export type EagerTables = ReadonlyMap<string, string>

/** A role without the privileges would fill the server's log with errors. */
const MAY_HAVE_ANY = `SELECT ${MAY_READ_WRAPPERS} AND pg_relation_size('pg_catalog.pg_foreign_table', 'main') > 0 AS possible`

const LIST = `SELECT nspname::text, relname::text, format('%I.%I', nspname, relname) AS quoted,
    NOT EXISTS (SELECT FROM pg_catalog.pg_class other WHERE other.relname = c.relname AND other.oid <> c.oid) AS alone
  FROM pg_catalog.pg_foreign_table JOIN pg_catalog.pg_class c ON c.oid = ftrelid JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
  JOIN pg_catalog.pg_foreign_server s ON s.oid = ftserver JOIN pg_catalog.pg_foreign_data_wrapper w ON w.oid = srvfdw
  WHERE ${MAY_COMMIT_AT_ONCE}`

const PART = String.raw`"(?:[^"]|"")+"|[\w$\x80-\uffff]+`
const PARTS = new RegExp(PART, 'g')
const NAME = String.raw`(?:${PART})(?:\s*\.\s*(?:${PART})){0,2}`
/** It also matches other quoted names, to skip their contents. */
const WRITES = new RegExp(
  String.raw`"[^"]*"|(?:\b(?:insert\s+into|update|delete\s+from)|(?:^|;)(?:truncate(?:\s+table)?|copy))\b(?:\s+only\b)?\s*(${NAME})`,
  'gi',
)

/** @returns undefined if the server refuses to answer */
export async function readEagerTables(run: Run): Promise<EagerTables | undefined> {
  try {
    const isPossible = (await run(MAY_HAVE_ANY)).rows[0]?.possible === true
    const tables = new Map<string, string>()
    for (const { nspname, relname, quoted, alone } of isPossible ? (await run(LIST)).rows : []) {
      tables.set(keyOf([nspname, relname]), String(quoted))
      if (alone === true) tables.set(keyOf([relname]), String(quoted))
    }
    return tables
  } catch (error) {
    if (isRefusal(error)) return undefined
    throw error
  }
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

function keyOf(parts: readonly unknown[]): string {
  return parts.join('\0')
}

function unquoted(part: string): string {
  if (part.startsWith('"')) return part.slice(1, -1).replaceAll('""', '"')
  return part.replace(/[A-Z]+/g, (letters) => letters.toLowerCase())
}
