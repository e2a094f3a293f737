/** `concordat/joining`: for services that join the transactions of their callers. */

export { JoinRefusedError } from './call-admission.ts'
export { Joining, joining } from './joining.ts'
export type { JoiningOptions } from './options.ts'
export type { JoinHandler, JoinResult, RunOptions } from './run-call.ts'
