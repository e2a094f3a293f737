/** `concordat/raft`: a replicated log for state machines of your own. */
export { ConcordatError, InvalidOptionsError, type Logger } from '../base/index.ts'
export {
  type InspectedLog,
  LogDivergedError,
  type LogMember,
  LogMembersError,
  type LogOptions,
  LogOutcomeUnknownError,
  type LogStatus,
  LogStoppedError,
  LogUnavailableError,
  LogValueError,
  type RecoveredLog,
  type RecoverOptions,
  ReplicatedLog,
  type RequestOptions,
  type StateMachine,
  StateMachineError,
  type Verification,
} from '../consensus/replicated-log/index.ts'
