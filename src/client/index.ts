/** One transaction over many databases: what applications import as `concordat`. */

export type { RecoveryProblem, ResolveReport, UnresolvedBranch } from '../protocol/index.ts'
export { afterCommit, afterRollback, currentTransaction, pendingCommit, refuseAfterFailure } from './ambient.ts'
export { Background } from './background.ts'
export { ServiceBranch } from './branches/service-branch.ts'
export type { WriteWatch } from './branches/write-watch.ts'
export { type JoinedService, JoinedTransaction } from './calls/joined-transaction.ts'
export type { CallOptions, SendCall, ServiceCall } from './calls/outgoing-calls.ts'
export { type AnswerHeaders, type Carried, carriedString, packReport } from './calls/portable-report.ts'
export { checkSecrets, type Service, type ServiceOptions, service } from './calls/service.ts'
export {
  beforePrepare,
  commitLast,
  hasCommittedEverywhere,
  hasUnreportedCall,
  isJoined,
} from './commit/commit-order.ts'
export { Concordat } from './concordat.ts'
export type { ParticipantOrder } from './connection/coordinator-connections.ts'
export { RemoteCoordinators } from './connection/remote-coordinators.ts'
export { RunningReporter } from './connection/running-reporter.ts'
export {
  callerClusterOf,
  DECIDING_CLUSTER,
  isCallerCluster,
  isDecidingCluster,
  namedClusterOf,
} from './deciding-database/clusters.ts'
export { Decisions, holderOfClaim, type Verdict } from './deciding-database/decisions.ts'
export { DEFAULT_DECISION_TABLE, type DecidingDatabaseOptions } from './deciding-database/options.ts'
export { RECOVERY_CHANNEL, type RecoveryStatus } from './deciding-database/recovery.ts'
export { clusterIn, placesIn } from './deciding-database/row-names.ts'
export { RemoteService, type ServiceSettings } from './deciding-database/services/remote-service.ts'
export {
  type ComparedDatabase,
  type Comparison,
  compareWitnesses,
  END_OF_TIME_MS,
  firstTxidAt,
  isDamage,
  type Mismatch,
} from './deciding-database/witness-comparison.ts'
export type { EmbeddedOptions } from './embedded.ts'
export {
  ConcordatClosedError,
  CoordinatorUnavailableError,
  KeyPendingError,
  KeyResultError,
  KeyReusedError,
  NestedTransactionError,
  OutcomeUnknownError,
  RequestRefusedError,
  TooManyBranchesError,
  TransactionAbortedError,
  type TransactionAbortReason,
  TransactionEndedError,
  UNREPORTED_WORK,
  UnsupportedTransactionError,
  unlistedService,
} from './errors.ts'
export type { KeyOptions } from './keys/options.ts'
export { awaitEager, checkEager } from './lazy-work.ts'
export { type CommonOptions, type ConcordatOptions, checkFleet, type OutcomeOptions } from './options.ts'
export type { TransactionOutcome } from './outcomes.ts'
export { runEager, runJoined, runNested } from './propagation.ts'
export { mayRunAgain } from './retryable.ts'
export type { TenantsOptions } from './tenants/options.ts'
export { Tenants } from './tenants/tenants.ts'
export { observeSteps, type Step, type TracedSpan, type TracedStep, type Tracer, traceStep } from './tracing.ts'
export type { Transaction, TransactionOptions } from './transaction.ts'
export type { TransactionCallback } from './transaction-runner.ts'
export { TxidSource } from './txid-source.ts'
