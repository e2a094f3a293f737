import type { SqlKind } from './dialect.ts'
import type { Send, Value } from './statement.ts'

/** The maximum number of keys in one statement. */
const KEYS_MAX = 500
/** With `sql_safe_updates`, MariaDB refuses a DELETE that joins a list of keys, because the list has no index. */
const WITHOUT_SAFE_UPDATES = '/*M! SET STATEMENT sql_safe_updates = 0 FOR */'

interface KeyedRows {
  /** As `quoted` returns it. */
  readonly table: string
  /** The columns of the primary key, or its first ones. String columns must have a type from `columnsOf`. */
  readonly columns: readonly string[]
  /** One value for each column. */
  readonly keys: readonly (readonly Value[])[]
  /** A further condition on the table's columns, without `?`. It is evaluated on the locked row. */
  readonly where?: string
}

/**
 * Deletes rows by their primary key, or by a prefix of it, and visits no other rows.
 *
 * Under REPEATABLE READ, InnoDB also locks the gap next to a prefix or a missing key. `ApplicationTables.runCleanUp`
 * avoids that.
 *
 * @returns the number of deleted rows
 */
export async function deleteByKey(send: Send, kind: SqlKind, rows: KeyedRows): Promise<number> {
  let deleted = 0
  for (let from = 0; from < rows.keys.length; from += KEYS_MAX) {
    const batch = { ...rows, keys: rows.keys.slice(from, from + KEYS_MAX) }
    const text = kind === 'postgres' ? postgresDelete(batch) : mysqlDelete(batch)
    deleted += (await send(text, ...batch.keys.flat())).count
  }
  return deleted
}

function postgresDelete({ table, columns, keys, where = 'TRUE' }: KeyedRows): string {
  const list = keys.map((key) => `(${key.map((value) => (typeof value === 'number' ? '?::bigint' : '?')).join(', ')})`)
  return `DELETE FROM ${table} WHERE (${columns.join(', ')}) IN (VALUES ${list.join(', ')}) AND (${where})`
}

function mysqlDelete({ table, columns, keys, where = 'TRUE' }: KeyedRows): string {
  // UNION needs one collation for all strings.
  const columnOf = (value: Value, index: number): string =>
    `${typeof value === 'string' ? 'CONVERT(? USING utf8mb4)' : '?'} AS key_${index}`
  const selects = keys.map((key) => `SELECT ${key.map(columnOf).join(', ')}`)
  // The index is used only for a value in the column's own collation.
  const matches = columns.map((column, index) =>
    typeof keys[0]?.[index] === 'string' ? `${column} = key_${index} COLLATE utf8mb4_bin` : `${column} = key_${index}`,
  )
  return mysqlJoinedDelete(table, selects, `${matches.join(' AND ')} WHERE ${where}`)
}

/**
 * A DELETE for MySQL and MariaDB that looks each row up by its primary key. For `IN (…)` the optimizer often scans the table, and InnoDB
 * then waits for every row that an open or prepared transaction has written.
 *
 * @param selects one SELECT for each key
 * @param condition follows ON
 */
export function mysqlJoinedDelete(table: string, selects: readonly string[], condition: string): string {
  const join = `(${selects.join(' UNION ALL ')}) AS wanted STRAIGHT_JOIN ${table} FORCE INDEX (PRIMARY)`
  return `${WITHOUT_SAFE_UPDATES} DELETE ${table} FROM ${join} ON ${condition}`
}
