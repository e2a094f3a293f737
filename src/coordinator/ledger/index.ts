/** The pure state machine of transactions: log records in, effects out. */
export { decodeCommands, encodeCommands } from './command-codec.ts'
export * from './commands.ts'
export { Ledger } from './ledger.ts'
export type { ListFilter } from './views.ts'
export type { WitnessedBranch } from './witnessed.ts'
