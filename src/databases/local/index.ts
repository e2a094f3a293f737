/** Short transactions in one database, over a pool of the application. */

export { LocalDatabase, type LocalDriver, type LocalEnd, type LocalTransaction, type Rows } from './local-database.ts'
export { mysqlLocalDriver } from './mysql-local.ts'
export { postgresLocalDriver } from './postgres-local.ts'
