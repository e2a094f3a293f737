import { insertNew, quoted, type Send, type SqlKind } from '../../databases/sql/index.ts'
import { isDenied, type TableKind, type UrlDatabase } from '../../workflows/sql-tables/index.ts'

export type WorkflowKind = Exclude<TableKind, 'decision'>

const STATEMENTS = {
  SELECT: (table: string, column: string) => `SELECT ${column} FROM ${table} WHERE 1 = 0`,
  INSERT: (table: string, column: string, kind: SqlKind) =>
    insertNew(kind, `${table} (${column})`, 'SELECT NULL WHERE 1 = 0'),
  UPDATE: (table: string, column: string) => `UPDATE ${table} SET ${column} = NULL WHERE 1 = 0`,
  DELETE: (table: string) => `DELETE FROM ${table} WHERE 1 = 0`,
} as const

type Privilege = keyof typeof STATEMENTS

const ALL = Object.keys(STATEMENTS) as Privilege[]

/** The suffix of each table of a group, one of its columns, and the privileges without which the application fails. */
const NEEDS: Readonly<Record<WorkflowKind, readonly (readonly [string, string, readonly Privilege[]])[]>> = {
  saga: [
    ['', 'name', ['SELECT', 'INSERT', 'UPDATE']],
    ['_step', 'name', ['SELECT', 'INSERT', 'UPDATE']],
    ['_event', 'name', ALL],
    ['_runner', 'id', ALL],
    ['_override', 'name', ['SELECT']],
    ['_meta', 'version', ['SELECT']],
  ],
  outbox: [
    ['', 'id', ['SELECT', 'INSERT', 'DELETE']],
    ['_key', 'uses', ALL],
    ['_meta', 'version', ['SELECT', 'UPDATE']],
  ],
  inbox: [
    ['', 'id', ['SELECT', 'INSERT']],
    ['_meta', 'version', ['SELECT']],
  ],
}

/** The quoted names of a group's tables. */
export function tablesOf({ kind }: UrlDatabase, group: WorkflowKind, table: string): readonly string[] {
  return NEEDS[group].map(([suffix]) => quoted(kind, table + suffix))
}

/**
 * EXPLAIN checks the privileges of a statement without running it, whatever roles grant them.
 *
 * @returns for each table that this user can't fully use, the privileges that it lacks
 * @throws the database's error if a table is missing
 */
export async function missingPrivileges(
  { kind, send }: UrlDatabase,
  group: WorkflowKind,
  table: string,
): Promise<readonly { readonly table: string; readonly privileges: readonly Privilege[] }[]> {
  const missing = []
  for (const [suffix, column, needed] of NEEDS[group]) {
    const privileges: Privilege[] = []
    for (const privilege of needed) {
      const statement = STATEMENTS[privilege](quoted(kind, table + suffix), column, kind)
      if (!(await isAllowed(send, statement))) privileges.push(privilege)
    }
    if (privileges.length > 0) missing.push({ table: table + suffix, privileges })
  }
  return missing
}

async function isAllowed(send: Send, statement: string): Promise<boolean> {
  try {
    await send(`EXPLAIN ${statement}`)
    return true
  } catch (error) {
    if (isDenied(error)) return false
    throw error
  }
}
