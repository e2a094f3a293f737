import type { Query } from '../sql/index.ts'
import { literal } from './driver.ts'
import { isRefusal } from './errors.ts'

/** The policies' commands that filter rows silently: SELECT, UPDATE and DELETE. A refused INSERT is an error. */
const FILTERING = ['r', 'w', 'd']

type Policy = Readonly<Record<string, unknown>>

/** Row-level security may hide rows of a table from this user. */
export class HiddenRowsError extends Error {
  constructor(table: string) {
    super(
      `row-level security may hide rows of ${table} from this user, and a hidden row would be taken for a missing one. ` +
        `On each of the tables, run ALTER TABLE … DISABLE ROW LEVEL SECURITY, or CREATE POLICY concordat ON … TO the application's user USING (true)`,
    )
  }
}

/** SQL for "row-level security applies to this user in one of the tables". */
export function hasRowSecurity(tables: readonly string[]): string {
  return tables.map((table) => `row_security_active(to_regclass(${literal(table)}))`).join(' OR ') || 'false'
}

/**
 * Proves that the policies let this user see every row: their conditions must be true without a row.
 *
 * @throws HiddenRowsError
 */
export async function assertAllVisible(query: Query, tables: readonly string[]): Promise<void> {
  const policies = await query(`SELECT name, polcmd::text AS command, polpermissive::int AS permits,
      pg_get_expr(polqual, polrelid) AS condition
    FROM unnest(ARRAY[${tables.map(literal).join(', ')}]) AS name
    LEFT JOIN pg_policy ON polrelid = to_regclass(name) AND polqual IS NOT NULL AND EXISTS
      (SELECT FROM unnest(polroles) AS role WHERE CASE role WHEN 0 THEN true ELSE pg_has_role(role, 'USAGE') END)
    WHERE row_security_active(to_regclass(name))`)
  for (const table of new Set(policies.map(({ name }) => String(name)))) {
    const own = policies.filter(({ name }) => name === table)
    const conditions = new Set(FILTERING.map((command) => conditionOf(own, command)))
    // A condition that reads a column is refused.
    const rows = await query(`SELECT 1 WHERE ${[...conditions].join(' AND ')}`).catch((error: unknown) =>
      isRefusal(error) ? [] : Promise.reject(error),
    )
    if (rows.length === 0) throw new HiddenRowsError(table)
  }
}

/** A row must satisfy one permissive policy, and every restrictive one. */
function conditionOf(policies: readonly Policy[], wanted: string): string {
  const conditions = (permits: number): readonly string[] =>
    policies
      .filter((policy) => (policy.command === wanted || policy.command === '*') && Number(policy.permits) === permits)
      .map(({ condition }) => `(${String(condition)})`)
  const permissive = conditions(1).includes('(true)') ? ['true'] : ['false', ...conditions(1)]
  return [`(${permissive.join(' OR ')})`, ...conditions(0)].join(' AND ')
}
