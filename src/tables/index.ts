/** Tables of Concordat's own in the application's databases. */
export { ApplicationTables, isOutcomeUnknown, type TablesPlan } from './application-tables.ts'
export { type Columns, columnsOf, insertNew, nowOf, quoted, type SqlKind } from './dialect.ts'
export { type Frequent, frequent, type Send } from './send.ts'
