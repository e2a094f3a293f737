// `postgres_fdw` commits on the foreign server just before the local COMMIT, which may still fail. P10: so under `strict`, no branch commits
// a write to a foreign table. `postgres_fdw` itself refuses to prepare one. Such a write assigns no xid, and only its lock shows it.
import { ResourceMisconfiguredError, ResourceUnavailableError, UnsafeCallError } from '../../sql/index.ts'
import type { OwnStatement, Run } from '../driver.ts'
import { sqlStateOf } from '../errors.ts'

/** Whether a database has foreign tables. `invisible`: not every role has the privileges for the statements below. */
export type ForeignTables = 'none' | 'possible' | 'invisible'

/** It stays true after a DROP, until the catalog is vacuumed. Reading the catalog would lock it until the branch ends. */
export const MAY_HAVE_FOREIGN_TABLES = "pg_relation_size('pg_catalog.pg_foreign_table', 'main') > 0"

/** Reading the locks of all sessions is slow. `IS TRUE` prevents a join, so that happens only if a foreign table exists. */
export const WRITTEN_FOREIGN_TABLES = `pg_catalog.pg_foreign_table WHERE (ftrelid IN (SELECT relation FROM pg_catalog.pg_lock_status()
  WHERE pid = pg_backend_pid() AND mode IN ('RowExclusiveLock', 'AccessExclusiveLock'))) IS TRUE`

const IS_VISIBLE = `SELECT has_function_privilege('public', 'pg_catalog.pg_lock_status()', 'execute')
  AND has_function_privilege('public', 'pg_catalog.pg_relation_size(regclass, text)', 'execute')
  AND has_table_privilege('public', 'pg_catalog.pg_foreign_table', 'select') AS visible`
const DENIED = /pg_foreign_table|pg_lock_status|pg_relation_size/

/** Needs none of those privileges. Unlike `pg_class.relkind`, it has an index. */
const ANY_FOREIGN_TABLE = `SELECT 1 FROM pg_catalog.pg_depend
  WHERE refclassid = 'pg_catalog.pg_foreign_server'::regclass AND classid = 'pg_catalog.pg_class'::regclass LIMIT 1`

const FOUND_FIRST = 'Concordat found a first foreign table'
const FOUND_WRITE = /Concordat refuses a write to <(.*)>/s

/** If a check fails, the server skips a COMMIT in the same round trip. SQL has no RAISE, but a failed cast quotes its input. */
export const FOREIGN_CHECKS = {
  none: { text: `SELECT (CASE WHEN ${MAY_HAVE_FOREIGN_TABLES} THEN '${FOUND_FIRST}' END)::int` },
  possible: {
    text: `SELECT concat('Concordat refuses a write to <', ftrelid::regclass, '>')::int FROM ${WRITTEN_FOREIGN_TABLES}`,
  },
} as const satisfies Record<string, OwnStatement>

export async function readForeignTables(run: Run): Promise<ForeignTables> {
  if ((await run(IS_VISIBLE)).rows[0]?.visible !== true) return 'invisible'
  return (await run(`SELECT ${MAY_HAVE_FOREIGN_TABLES} AS found`)).rows[0]?.found === false ? 'none' : 'possible'
}

/** @throws ResourceMisconfiguredError if a foreign table exists, and writes to it would be invisible */
export async function checkForeignTables(resource: string, run: Run): Promise<ForeignTables> {
  const found = await readForeignTables(run)
  if (found !== 'invisible' || (await run(ANY_FOREIGN_TABLE)).rows.length === 0) return found
  throw new ResourceMisconfiguredError(
    resource,
    'it has foreign tables, and strict mode lacks the privileges to notice a write to them. Restore the defaults: ' +
      'GRANT SELECT ON pg_foreign_table TO PUBLIC; GRANT EXECUTE ON FUNCTION pg_lock_status(), pg_relation_size(regclass, text) TO PUBLIC.',
  )
}

/** Undefined unless the error shows that the database has changed. */
export function foreignTablesAfter(error: unknown): ForeignTables | undefined {
  if (sqlStateOf(error) === '42501' && DENIED.test(String(error))) return 'invisible'
  return sqlStateOf(error) === '22P02' && String(error).includes(FOUND_FIRST) ? 'possible' : undefined
}

/** Undefined unless one of `FOREIGN_CHECKS` has raised the error. */
export function explainForeignCheck(resource: string, error: unknown): Error | undefined {
  if (foreignTablesAfter(error) === 'possible')
    return new ResourceUnavailableError(
      resource,
      'its first foreign table is new, so this transaction was not checked for a write to it; run it again',
    )
  const table = sqlStateOf(error) === '22P02' ? FOUND_WRITE.exec(String(error))?.[1] : undefined
  if (table === undefined) return undefined
  return new UnsafeCallError(
    `the transaction has locked the foreign table ${table} in "${resource}" for a write, which its server would commit separately. ` +
      'Wrap a pool to that server with postgres(), or write to the table in outside(() => …).',
  )
}
