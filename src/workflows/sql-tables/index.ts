/** Tables of Concordat's own in the application's databases. */

export {
  type Columns,
  columnsOf,
  insertNew,
  nowOf,
  quoted,
  type SqlKind,
  sessionOf,
} from '../../databases/sql/dialect.ts'
export { databaseOption, tableOptions } from '../../databases/sql/table-options.ts'
export {
  ApplicationTables,
  BEAT_MS,
  checkConcordat,
  isOutcomeUnknown,
  MISSED_MS,
} from './application-tables.ts'
export { readFacts } from './catalog.ts'
export { deleteByKey, type KeyedRows } from './delete-by-key.ts'
export type { JoinedCall, JoinOptions } from './join.ts'
export { Retention, type RetentionParts, retentionOption } from './retention.ts'
export { type Frequent, frequent, type Send } from './statement.ts'
export { TableLocation } from './table-location.ts'
export type { TablesPlan } from './table-setup.ts'
