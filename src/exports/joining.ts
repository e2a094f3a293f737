/** `concordat/joining`: services that run their handlers in the transactions of their callers. */

export type { Carried, SendCall, ServiceCall, Transaction } from '../client/index.ts'
export {
  type JoinHandler,
  type Joining,
  type JoiningOptions,
  JoinRefusedError,
  type JoinResult,
  joining,
  type RunOptions,
} from '../participant/joining/index.ts'
