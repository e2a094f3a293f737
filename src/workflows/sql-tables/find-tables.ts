import type { UrlDatabase } from './database-url.ts'

/** Applications choose the names of the tables, so they are recognized by their columns. */
const COLUMNS = {
  saga: ['epoch', 'runner', 'begun_ms', 'changed_ms'],
  outbox: ['number', 'topic', 'message_key', 'body', 'headers'],
  inbox: ['consumer', 'id', 'done_ms'],
  decision: ['txid', 'committed', 'others', 'asked'],
} as const

export type TableKind = keyof typeof COLUMNS

/** The main table of a group, with its schema unless that is the session's own. */
export type FoundTable = readonly [kind: TableKind, table: string]

/** Unlike `information_schema`, this also lists the tables on which the user has no privilege. */
const ALL_COLUMNS = `(SELECT nspname AS table_schema, relname AS table_name, attname AS column_name FROM pg_catalog.pg_attribute
  JOIN pg_catalog.pg_class c ON c.oid = attrelid JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
  WHERE relkind IN ('r', 'p') AND NOT relispartition AND NOT attisdropped) AS found`

/**
 * Finds Concordat's tables in a database, for operators.
 *
 * @param withDenied includes tables on which the user has no privilege. MySQL and MariaDB never reveal those
 */
export async function findApplicationTables(
  { kind, send }: UrlDatabase,
  withDenied = false,
): Promise<readonly FoundTable[]> {
  const names = Object.values(COLUMNS).flatMap((columns) => columns.map((column) => `'${column}'`))
  const [current, scope] =
    kind === 'postgres' ? ['current_schema()', ''] : ['DATABASE()', 'AND table_schema = DATABASE()']
  const columns = withDenied && kind === 'postgres' ? ALL_COLUMNS : 'information_schema.columns'
  const { rows } = await send(`SELECT table_schema, table_name, column_name, ${current} FROM ${columns}
    WHERE column_name IN (${names.join(', ')}) ${scope} ORDER BY table_schema, table_name`)
  const columnsByTable = new Map<string, string[]>()
  for (const [schema, table, column, own] of rows.map((row) => row.map(String))) {
    // The option `table` allows no other names, and these need no escaping.
    if (!/^\w+$/.test(table!) || (schema !== own && !/^[^"`.$]+$/.test(schema!))) continue
    const name = schema === own ? table! : `${schema}.${table}`
    columnsByTable.getOrInsert(name, []).push(column!)
  }
  return [...columnsByTable].flatMap(([table, found]) =>
    (Object.keys(COLUMNS) as TableKind[])
      .filter((each) => COLUMNS[each].every((column) => found.includes(column)))
      .map((each) => [each, table] as const),
  )
}
