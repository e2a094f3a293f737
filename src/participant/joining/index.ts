/** `concordat/joining`: for services that join the transactions of their callers. */
export { Joining, joining } from './joining.ts'
export type { JoiningOptions } from './options.ts'
