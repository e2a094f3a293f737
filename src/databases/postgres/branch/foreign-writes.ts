// `postgres_fdw` commits on the foreign server just before the local COMMIT, which may still fail. P10: so no branch commits
// a write to a foreign table. Other wrappers may not even refuse to prepare one, or commit it at once, which is an escape. Such a write
// assigns no xid, and only its lock shows it.
import { BranchEscapedError, refuse, type StatementQueue } from '../../sql/index.ts'
import { literal, type OwnStatement, type Run } from '../driver.ts'
import { sqlStateOf } from '../errors.ts'

/** What the check calls. Every role may by default, but an administrator can revoke that. */
const FUNCTIONS = [
  'pg_relation_size(regclass, text)',
  'query_to_xml(text, boolean, boolean, text)',
  'pg_lock_status()',
  'pg_table_is_visible(oid)',
  'pg_stat_get_xact_tuples_deleted(oid)',
  'pg_identify_object(oid, oid, integer)',
]
const MAY_CALL = FUNCTIONS.map((name) => `has_function_privilege('public', 'pg_catalog.${name}', 'execute')`)

const CATALOG = "'pg_catalog.pg_foreign_table'::regclass"

/**
 * Unlike a query of the catalog, these functions see a table that is newer than the snapshot. A dropped table has no type any more, so it
 * counts if the session may have just dropped a foreign one: its counter also has the transactions of about the last second.
 */
const WRITTEN_FOREIGN_TABLES = `pg_catalog.pg_lock_status()
  WHERE pid = pg_backend_pid() AND locktype = 'relation' AND mode IN ('RowExclusiveLock', 'AccessExclusiveLock')
  AND CASE WHEN pg_table_is_visible(relation) IS NULL
    THEN pg_stat_get_xact_tuples_deleted(${CATALOG}) > 0 OR current_setting('track_counts') = 'off'
    ELSE (pg_identify_object('pg_catalog.pg_class'::regclass, relation, 0)).type = 'foreign table' END`

/**
 * Reading the locks of all sessions is slow. The query is a string, so a database whose catalog is empty does not even plan it.
 * `query_to_xml` needs libxml only to name the columns of a row that it returns.
 */
function anyWritten(columns: string, having = ''): string {
  const query = literal(`SELECT ${columns} FROM ${WRITTEN_FOREIGN_TABLES}${having}`)
  return `CASE WHEN pg_relation_size(${CATALOG}, 'main') > 0 THEN query_to_xml(${query}, false, true, '')::text <> '' END`
}

export const HAS_FOREIGN_WRITE = anyWritten('')

export const MAY_COMMIT_AT_ONCE = "fdwhandler::regproc::text !~ '^-$|(^|[.])(postgres|file)_fdw_handler$'"

/** Has a row if one of the tables in `%L` may commit at once. A table that the catalog does not show may belong to any server. */
const UNKNOWN_WRAPPERS = `SELECT FROM unnest(%L::oid[]) written LEFT JOIN pg_catalog.pg_foreign_table ON ftrelid = written
  JOIN pg_catalog.pg_foreign_server s ON s.oid = coalesce(ftserver, s.oid) JOIN pg_catalog.pg_foreign_data_wrapper w ON w.oid = srvfdw
  WHERE ${MAY_COMMIT_AT_ONCE}`

export const MAY_READ_WRAPPERS = ['table', 'server', 'data_wrapper']
  .map((name) => `has_table_privilege('pg_catalog.pg_foreign_${name}', 'select')`)
  .join(' AND ')

/** That query is a string too, so it is planned only for a branch that is refused. If the role may not run it, any wrapper is possible. */
const MAY_HAVE_STAYED = `CASE WHEN ${MAY_READ_WRAPPERS} THEN query_to_xml(
  format(${literal(UNKNOWN_WRAPPERS)}, array_agg(relation) FILTER (WHERE mode = 'RowExclusiveLock')), false, true, '')::text <> '' ELSE true END`

const REFUSAL = `concat('Concordat refuses a write to <', string_agg(DISTINCT relation::regclass::text, ', '), '>', ${MAY_HAVE_STAYED})`

/** If it fails, the server skips a COMMIT or PREPARE in the same round trip. SQL has no RAISE, but a failed cast quotes its input. */
export const REFUSE_FOREIGN_WRITE: OwnStatement = {
  text: `SELECT ${anyWritten(`${REFUSAL}::int`, ' HAVING count(*) > 0')}`,
}
const FOUND_WRITE = /Concordat refuses a write to <(.*)>([tf])/s

/** Needs none of the `FUNCTIONS`. Unlike `pg_class.relkind`, it has an index. */
const ANY_FOREIGN_TABLE = `SELECT 1 FROM pg_catalog.pg_depend
  WHERE refclassid = 'pg_catalog.pg_foreign_server'::regclass AND classid = 'pg_catalog.pg_class'::regclass LIMIT 1`

export async function seesForeignWrites(run: Run): Promise<boolean> {
  return (await run(`SELECT ${MAY_CALL.join(' AND ')} AS visible`)).rows[0]?.visible === true
}

/** For a database in which such writes are invisible. @returns undefined if it has no foreign table */
export async function explainInvisibleWrites(run: Run): Promise<string | undefined> {
  if ((await run(ANY_FOREIGN_TABLE)).rows.length === 0) return undefined
  return (
    'it has foreign tables, and Concordat lacks the privileges to notice a write to them. Restore the defaults: ' +
    `GRANT EXECUTE ON FUNCTION ${FUNCTIONS.join(', ')} TO PUBLIC.`
  )
}

export function deniesForeignCheck(error: unknown): boolean {
  return sqlStateOf(error) === '42501' && FUNCTIONS.some((name) => String(error).includes(name.split('(')[0]!))
}

/** Undefined unless `REFUSE_FOREIGN_WRITE` has raised the error. Records an escape in `queue`. */
export function explainForeignCheck({ gid, resource, work }: StatementQueue, error: unknown): Error | undefined {
  const [, tables, mayHaveStayed] = (sqlStateOf(error) === '22P02' && FOUND_WRITE.exec(String(error))) || []
  if (tables === undefined) return undefined
  const what = /^[\d, ]+$/.test(tables)
    ? 'a table that is now dropped, and may have been foreign,'
    : `the foreign table ${tables}`
  if (mayHaveStayed === 'f')
    return refuse(
      `the transaction has locked ${what} in "${resource}" for a write, which its server would commit separately. ` +
        'Wrap a pool to that server with postgres(), or write to the table in outside(() => …).',
      { abortWith: (refusal) => work.poison(refusal) },
    )
  const advice =
    `It has locked ${what} for a write, and at least one wrapper may commit each write at once. Check the data on the foreign server. ` +
    'Make that server a participant, or write to the table in outside(() => …).'
  work.escape(new BranchEscapedError(gid, { resource, advice }))
  return work.escapedBy
}
