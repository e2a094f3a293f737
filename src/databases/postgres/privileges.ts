import type { Row, Run } from './driver.ts'
import { isRefusal } from './errors.ts'

/** What the coordinators' sessions call themselves. */
export const APPLICATION_NAME = 'concordat'

/** SQL for "`user` may act as `role`", and so end its branches. PostgreSQL 16 parted that from being a member. */
export function mayActAs(user: string, role: string): string {
  return `pg_has_role(${user}, ${role}, CASE WHEN current_setting('server_version_num')::int >= 160000 THEN 'SET' ELSE 'MEMBER' END)`
}

const POWERLESS = `SELECT DISTINCT a.usename::text AS coordinator, current_user::text AS owner
  FROM pg_stat_activity a JOIN pg_roles r ON r.rolname = a.usename
  WHERE a.application_name = '${APPLICATION_NAME}' AND a.datname = current_database()
    AND NOT r.rolsuper AND NOT ${mayActAs('a.usename', 'current_user')}`

/** The first row that `sql` answers. Undefined also where the server refuses it: hosted ones lack views and functions, users lack rights. */
export async function firstRowIfAllowed(run: Run, sql: string): Promise<Row | undefined> {
  try {
    return (await run(sql)).rows[0]
  } catch (error) {
    if (isRefusal(error)) return undefined
    throw error
  }
}

/** Why connected coordinators can't end the branches that this session's user prepares; undefined when all can. */
export async function powerlessCoordinators(run: Run): Promise<string | undefined> {
  const row = await firstRowIfAllowed(run, POWERLESS)
  if (row === undefined) return undefined
  const { coordinator, owner } = row
  return (
    `the coordinators are connected as ${coordinator}, which may not end branches that ${owner} prepares: ` +
    `when this application dies, they keep their locks. GRANT ${owner} TO ${coordinator}, or use the same user.`
  )
}
