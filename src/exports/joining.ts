/** `concordat/joining`: services that run their handlers in the transactions of their callers. */
export { Joining, type JoiningOptions, joining, type Transaction } from '../participant/joining/index.ts'
