/** `concordat/mysql`: MariaDB and MySQL databases as participants. */

export type { MysqlPooledSession } from './driver.ts'
export { mysqlDriver } from './driver.ts'
export { errnoOf, MYSQL_ERRORS, provesNoCommit } from './errors.ts'
export { mysqlFromUrl } from './from-url.ts'
export { type MysqlDatabase, type MysqlOptions, type MysqlPool, type MysqlSession, mysql } from './mysql.ts'
export { isMariadb } from './setup-check.ts'
