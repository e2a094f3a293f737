/** `concordat/postgres`: PostgreSQL databases as participants. */

export { POSTGRES_STATEMENTS } from './branch.ts'
export type { DriverSession } from './driver.ts'
export { POSTGRES_ERRORS, sqlStateOf } from './errors.ts'
export { postgresFromUrl, postgresInDoubtFromUrl } from './from-url.ts'
export {
  type PostgresDatabase,
  type PostgresOptions,
  type PostgresPool,
  type PostgresSession,
  postgres,
  postgresDriver,
} from './postgres.ts'
export { OWN_TYPES, postgresValue } from './result-values.ts'
