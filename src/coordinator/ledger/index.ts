/** The pure state machine of transactions: log records in, effects out. */
export { decodeCommands, encodeCommands } from './command-codec.ts'
export * from './commands.ts'
export { Ledger } from './ledger.ts'
export { BUCKET_SPAN_MS } from './outcome-table.ts'
export type { ListFilter } from './views.ts'
export { type WitnessedBranch, withDatabaseInMark } from './witnessed.ts'
