/** `concordat/raft`: a replicated log for an application's own state machine. */
export {
  LogDivergedError,
  LogMembersError,
  LogOutcomeUnknownError,
  LogStoppedError,
  LogUnavailableError,
  LogValueError,
  StateMachineError,
} from './errors.ts'
export type { LogMember, LogStatus } from './log-status.ts'
export type { LogOptions } from './options.ts'
export type { InspectedLog, RecoveredLog, RecoverOptions } from './recover.ts'
export { ReplicatedLog, type RequestOptions } from './replicated-log.ts'
export type { StateMachine } from './state-machine.ts'
export type { Verification } from './verifier.ts'
