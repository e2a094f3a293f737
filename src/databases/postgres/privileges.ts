import type { Row, Run } from './driver.ts'
import { isRefusal } from './errors.ts'

/** The `application_name` of the coordinators' sessions. */
export const APPLICATION_NAME = 'concordat'

/** SQL for "`user` may act as `role`", and so end its branches. PostgreSQL 16 separated this from membership. */
export function mayActAs(user: string, role: string): string {
  return `pg_has_role(${user}, ${role}, CASE WHEN current_setting('server_version_num')::int >= 160000 THEN 'SET' ELSE 'MEMBER' END)`
}

const UNPRIVILEGED = `SELECT DISTINCT a.usename::text AS coordinator, current_user::text AS owner
  FROM pg_stat_activity a JOIN pg_roles r ON r.rolname = a.usename
  WHERE a.application_name = '${APPLICATION_NAME}' AND a.datname = current_database()
    AND NOT r.rolsuper AND NOT ${mayActAs('a.usename', 'current_user')}`

/**
 * The first row of `sql`, or undefined if the server refuses it: hosted servers lack views and functions, and users
 * lack privileges.
 */
export async function firstRowIfAllowed(run: Run, sql: string): Promise<Row | undefined> {
  try {
    return (await run(sql)).rows[0]
  } catch (error) {
    if (isRefusal(error)) return undefined
    throw error
  }
}

/** Why connected coordinators can't end the branches that this session's user prepares; undefined when all can. */
export async function unprivilegedCoordinators(run: Run): Promise<string | undefined> {
  const row = await firstRowIfAllowed(run, UNPRIVILEGED)
  if (row === undefined) return undefined
  const { coordinator, owner } = row
  return (
    `the coordinators are connected as ${coordinator}, which may not end branches that ${owner} prepares: ` +
    `when this application dies, they keep their locks. GRANT ${owner} TO ${coordinator}, or use the same user.`
  )
}
