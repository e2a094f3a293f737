/** `concordat/joining`: services that run their handlers in the transactions of their callers. */

export type { Transaction } from '../client/index.ts'
export { Joining, type JoiningOptions, joining } from '../participant/joining/index.ts'
