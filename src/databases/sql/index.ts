/** Databases that take part in transactions: the seam, its errors, and the adapters. */

export type { Lender } from './ambient/borrowed-connection.ts'
export { BorrowedConnection, borrow, runBorrowed } from './ambient/borrowed-connection.ts'
export { Loan, lending } from './ambient/connection-loans.ts'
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
  TransactionTracker,
  track,
  trackerOf,
  within,
} from './ambient/index.ts'
export { LEVEL_OPTION, levelStatement } from './ambient/isolation-statements.ts'
export { announceUse } from './ambient/pool-watch.ts'
export type { Method, Own } from './ambient/proxies.ts'
export { callbackOf, calling, facade, inContext, keepContext, snapshot, view } from './ambient/proxies.ts'
export { rawUse, watchRawPool } from './ambient/raw-pool.ts'
export type { UsedSession } from './ambient/raw-use.ts'
export type { BranchSettings, Call, Gate, LocalSettings } from './ambient/statement-gate.ts'
export { refuseCall, sessionGate } from './ambient/statement-gate.ts'
export { inTrackedScope, setTracker } from './ambient/transaction-tracker.ts'
export { BranchLife, type BranchSteps, type Verb } from './branch-lifecycle.ts'
export type { StatementRules } from './branch-work.ts'
export { START } from './branch-work.ts'
export { callSite, leadToCall, neededSite, usualSite } from './call-sites.ts'
export { Cancellation, LazyBeginOptions } from './cancellation.ts'
export { committedSiblings } from './committed-siblings.ts'
export type { DecisiveStep } from './crash-points.ts'
export { decisive, stepOf } from './crash-points.ts'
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
export { blocked, NOTHING_BLOCKED } from './inspection.ts'
export type { LockWait, LockWaitSource } from './lock-waits.ts'
export { LOOK_MS_MAX, sessionNumbers } from './lock-waits.ts'
export { clockObservation, error, ok, warning } from './observations.ts'
export { CALL_MS_MAX, once, withinCallTime } from './once.ts'
export {
  type Access,
  assertUsable,
  beginIn,
  callIn,
  checkIn,
  type ErrorReading,
  examineIn,
  type PooledSession,
  tellsSession,
} from './pooled-session.ts'
export type {
  BranchIdentity,
  Evidence,
  PreparedBranch,
  PreparedBranches,
  SettleResult,
  WitnessRows,
} from './prepared-branches.ts'
export type { Slots } from './prepared-slot-gate.ts'
export { checkPreparedMax, limitOf, SlotGate } from './prepared-slot-gate.ts'
export type {
  BeginOptions,
  BranchSession,
  IsolationLevel,
  PrepareResult,
  Resource,
  ResourceKind,
  SetupProblem,
  UnpreparedLocks,
} from './resource.ts'
export { ISOLATION_LEVELS } from './resource.ts'
export { databaseCodesOf, isFromDatabase, isRetryable, sayRetryable } from './retryable.ts'
export type { SequelizeShape } from './sequelize.ts'
export { isSequelize, overSequelize } from './sequelize.ts'
export type { SharedPool } from './session-allocator.ts'
export { sessionShares, sharedPool } from './session-allocator.ts'
export { BLANK, LEADING, statementHead } from './sql-text.ts'
export { StatementQueue } from './statement-queue.ts'
export { assertPool, unsupportedPool } from './supported-pools.ts'
export type { Ask, SessionFacts } from './tables/catalog.ts'
export { askThrough, readFacts } from './tables/catalog.ts'
export type { SqlKind } from './tables/dialect.ts'
export { columnsOf, findSession, insertNew, nowOf, quoted, sessionOf } from './tables/dialect.ts'
export type { Frequent, Send, SqlResult, Value } from './tables/statement.ts'
export { filled, frequent, numbered, textOf } from './tables/statement.ts'
export { TableLocation } from './tables/table-location.ts'
export { databaseOption, tableOptions } from './tables/table-options.ts'
