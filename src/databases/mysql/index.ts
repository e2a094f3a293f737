/** `concordat/mysql`: MariaDB and MySQL databases as participants. */

export { NO_GUARD } from './branch-locks.ts'
export type { MysqlPooledSession } from './driver.ts'
export { mysqlDriver, ownValue } from './driver.ts'
export { errnoOf, MYSQL_ERRORS, provesNoCommit } from './errors.ts'
export { mysqlFromUrl, mysqlInDoubtFromUrl } from './from-url.ts'
export { type MysqlDatabase, type MysqlOptions, type MysqlPool, type MysqlSession, mysql } from './mysql.ts'
export type { SessionOverrides } from './session-overrides.ts'
export { NO_LIMIT, overridesFor, SHOW_SETTINGS, WITHOUT_SAFE_UPDATES } from './session-overrides.ts'
export { isMariadb } from './setup-check.ts'
