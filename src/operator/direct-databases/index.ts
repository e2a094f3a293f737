/** Lists and settles orphaned branches directly in the databases, without a coordinator. */

export type { DirectAnswer } from './direct-databases.ts'
export { DirectDatabases } from './direct-databases.ts'
