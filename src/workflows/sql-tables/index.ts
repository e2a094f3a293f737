/** Access to Concordat's own tables in an application's database, shared by sagas, the outbox and the inbox. */

export {
  ApplicationTables,
  BEAT_MS,
  checkConcordat,
  isOutcomeUnknown,
  MISSED_MS,
} from './application-tables.ts'
export { deleteByKey, type KeyedRows } from './delete-by-key.ts'
export type { JoinedCall, JoinOptions } from './join.ts'
export { Retention, type RetentionParts, retentionOption } from './retention.ts'
export type { TablesPlan } from './table-setup.ts'
