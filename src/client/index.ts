/** One transaction over many databases: what applications import as `concordat`. */

export { ConcordatError, consoleLogger, type Logger, MalformedIdError, parseAddress, type Txid } from '../base/index.ts'
export { type IsolationLevel, outside } from '../resources/index.ts'
export { currentTransaction } from './ambient.ts'
export type { AnswerHeaders } from './answer-headers.ts'
export { ServiceBranch } from './branches/service-branch.ts'
export { beforePrepare, clusterOf, commitLast, hasCommittedEverywhere, isJoined, uncommitted } from './commit-order.ts'
export {
  Concordat,
  type ConcordatSeams,
  type TransactionOutcome,
} from './concordat.ts'
export type { ParticipantOrder } from './coordinator-connections.ts'
export type { EmbeddedOptions } from './embedded.ts'
export {
  ConcordatClosedError,
  CoordinatorUnavailableError,
  InvalidOptionsError,
  NestedTransactionError,
  OutcomeUnknownError,
  RequestRefusedError,
  TooManyBranchesError,
  TransactionAbortedError,
  type TransactionAbortReason,
  TransactionEndedError,
} from './errors.ts'
export { JoinedTransaction } from './joined-transaction.ts'
export { type JoinedResource, JoinedWork } from './joined-work.ts'
export { LockWaitReporter } from './lock-wait-reporter.ts'
export type { CommonOptions, ConcordatOptions } from './options.ts'
export type { CallOptions } from './outgoing-calls.ts'
export { connectParticipant } from './participant-connection.ts'
export { RemoteCoordinators } from './remote-coordinators.ts'
export { RunningReporter } from './running-reporter.ts'
export { type Service, service } from './service.ts'
export { observeSteps, type Step, type TracedSpan, type TracedStep, type Tracer, traceStep } from './tracing.ts'
export type { Transaction, TransactionOptions } from './transaction.ts'
export type { TransactionCallback } from './transaction-runner.ts'
export { TxidSource } from './txid-source.ts'
