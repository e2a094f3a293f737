/** `concordat/postgres`: PostgreSQL databases as participants. */

export { MarkerKeeper } from './branch/marker-keeper.ts'
export { DURABLE } from './decisions.ts'
export type { DriverSession } from './driver.ts'
export { POSTGRES_ERRORS, sqlStateOf } from './errors.ts'
export { openPostgresUrl, postgresFromUrl } from './from-url.ts'
export { PRISMA_WATCH, type PrismaWatch } from './pg/prisma-watch.ts'
export {
  type PostgresDatabase,
  type PostgresOptions,
  type PostgresPool,
  type PostgresSession,
  postgres,
  postgresDriver,
} from './postgres.ts'
export { OWN_TYPES, postgresValue } from './result-values.ts'
export { assertAllVisible, HiddenRowsError } from './row-security.ts'
export { commitDurably } from './standby-wait.ts'
export { POSTGRES_STATEMENTS } from './statement-rules.ts'
