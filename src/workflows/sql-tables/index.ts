/** Access to Concordat's own tables in an application's database, shared by sagas, the outbox and the inbox. */

export { deleteByKey, Retention, retentionOption } from '../../databases/sql/index.ts'
export {
  ApplicationTables,
  BEAT_MS,
  checkConcordat,
  isOutcomeUnknown,
  listLimit,
  MISSED_MS,
} from './application-tables.ts'
export { openDatabaseUrl, type UrlDatabase, withTimeLimit } from './database-url.ts'
export { FailureLog } from './failure-log.ts'
export { type FoundTable, findApplicationTables, type TableKind } from './find-tables.ts'
export { assertOutsideTransaction } from './outside-transaction.ts'
export { answerThroughPrisma } from './prisma-mysql.ts'
export { isDenied, RowVisibility } from './row-visibility.ts'
export type { JoinOptions } from './transaction-joiner.ts'
