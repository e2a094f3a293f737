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
export { openDatabaseUrl, type UrlDatabase } from './database-url.ts'
export { callApplication, type JoinOptions } from './transaction-joiner.ts'
