/** `concordat/participant`: for services that take part in transactions. */

export type { BranchKey } from './endpoint/branch-key.ts'
export * from './kv/index.ts'
export * from './service/index.ts'
export * from './sql-journal/index.ts'
