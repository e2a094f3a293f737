/** Databases that take part in transactions: the seam, its errors, and the adapters. */

export { type ResourceFromUrlOptions, resourceFromUrl } from '../from-url.ts'
export { NO_GUARD } from '../mysql/branch-locks.ts'
export {
  type MysqlDatabase,
  type MysqlOptions,
  type MysqlPool,
  type MysqlSession,
  mysql,
  mysqlFromUrl,
  mysqlInDoubtFromUrl,
} from '../mysql/index.ts'
export { ownValue as mysqlValue } from '../mysql/reading.ts'
export {
  NO_LIMIT,
  overridesFor,
  type SessionOverrides,
  SHOW_SETTINGS,
  WITHOUT_SAFE_UPDATES,
} from '../mysql/session-overrides.ts'
export {
  type PostgresDatabase,
  type PostgresOptions,
  type PostgresPool,
  type PostgresSession,
  postgres,
  postgresFromUrl,
  postgresInDoubtFromUrl,
} from '../postgres/index.ts'
export { OWN_TYPES, postgresValue } from '../postgres/reading.ts'
export { type Access, beginIn, callIn, type ErrorReading, type PooledSession } from './access.ts'
export {
  type AmbientTransaction,
  ambience,
  ambientTransaction,
  atPlace,
  calledWithin,
  detached,
  type Enlistable,
  inBranch,
  LENDABLE,
  type Lendable,
  type NestedTransaction,
  openNested,
  outside,
  PoolWatch,
  type RawUse,
  type RunStatement,
  supervised,
  type TransactionTracker,
  track,
  trackerOf,
  within,
} from './ambient/index.ts'
export { BranchLife, type BranchSteps, type Verb } from './branch-life.ts'
export { Cancellation, LazyBeginOptions } from './cancellation.ts'
export { committedSiblings } from './committed-siblings.ts'
export {
  BranchAbortedError,
  BranchEndedError,
  BranchEscapedError,
  BranchNotPreparableError,
  BranchOutcomeUnknownError,
  BranchStatementRefusedError,
  ConnectionReleasedError,
  DriverMissingError,
  NestedTransactionOpenError,
  ResourceExhaustedError,
  ResourceMisconfiguredError,
  ResourceUnavailableError,
} from './errors.ts'
export type {
  Blocked,
  BlockedSession,
  BranchInDoubt,
  DatabaseInspector,
  InDoubtReport,
  LockedTable,
  Observation,
  VacuumHold,
} from './inspection.ts'
export { NOTHING_BLOCKED } from './inspection.ts'
export type { LockWait, LockWaitSource } from './lock-waits.ts'
export type {
  BranchIdentity,
  Evidence,
  PreparedBranch,
  PreparedBranches,
  SettleResult,
  WitnessRows,
} from './prepared-branches.ts'
export type {
  BeginOptions,
  BranchSession,
  IsolationLevel,
  PrepareResult,
  Resource,
  ResourceKind,
  SetupProblem,
} from './resource.ts'
export { ISOLATION_LEVELS } from './resource.ts'
export { databaseCodesOf, isFromDatabase, isRetryable, sayRetryable } from './retryable.ts'
export { callSite, neededSite, usualSite } from './stacks.ts'
export { decisive, stepOf } from './statement-points.ts'
export { StatementQueue } from './statement-queue.ts'
export { CALL_MS_MAX } from './waiting.ts'
