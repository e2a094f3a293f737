export type { DirectAnswer } from './direct-databases.ts'
export { DirectDatabases } from './direct-databases.ts'
