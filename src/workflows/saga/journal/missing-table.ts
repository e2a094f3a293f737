/** The error codes of PostgreSQL and MySQL for a table that does not exist. */
export const MISSING = new Set<unknown>(['42P01', 'ER_NO_SUCH_TABLE'])

/** Treats a missing table as empty: release 0.3.0 created fewer tables, and none exist before the first deploy. */
export async function unlessMissing<T>(rows: Promise<readonly T[]>): Promise<readonly T[]> {
  return rows.catch((error: { readonly code?: unknown }) => {
    if (MISSING.has(error.code)) return []
    throw error
  })
}
