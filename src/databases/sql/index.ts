/** What the SQL adapters share: the `Resource` interface, the lifecycle of a branch, and ambient transactions. */

export type { Blocker } from './blockers.ts'
export type { Lender } from './branch/borrowed-connection.ts'
export {
  type BorrowedConnection,
  borrow,
  type NestedTransaction,
  openNested,
  runBorrowed,
} from './branch/borrowed-connection.ts'
export { BranchLifecycle } from './branch/branch-lifecycle.ts'
export { type BranchEvent, type BranchState, nextBranchState } from './branch/branch-state.ts'
export type { BranchSteps, PhaseTwoVerb } from './branch/branch-steps.ts'
export { owningSavepoints } from './branch/savepoint-owners.ts'
export { type Savepoint, withOuter } from './branch/savepoints.ts'
export { OWN_INSERT } from './branch/shared-session.ts'
export type { Call, LocalSettings, StatementGate } from './branch/statement-gate.ts'
export {
  LENDABLE,
  type Lendable,
  refuseCall,
  refuseForeignWrite,
  savepointStatements,
  sessionGate,
} from './branch/statement-gate.ts'
export type { DeferredOpening, StatementChecks } from './branch/statement-queue.ts'
export { asGuest, type Modes, NESTED_WAIT_MS, StatementQueue } from './branch/statement-queue.ts'
export { type Awaited, watchStall } from './branch/stream-watch.ts'
export { atPlace, attachCallSite, callSite, neededSite, usualSite } from './call-sites.ts'
export type { Hook, OrmHooks } from './context/ambient-transaction.ts'
export {
  type AmbientTransaction,
  type Enlistable,
  inBranch,
} from './context/ambient-transaction.ts'
export { bindCallback, callbackOf, keepContext, snapshot, withCallback } from './context/callbacks.ts'
export {
  ambience,
  ambientTransaction,
  bindToApplication,
  calledWithin,
  detached,
  framesOf,
  inFrame,
  outside,
  supervised,
  surroundingTxid,
  within,
} from './context/context.ts'
export { checkSentQuery, refuseLateWork } from './context/late-work.ts'
export { refuse } from './context/refuse.ts'
export { stopIntercepting } from './context/unhandled-rejections.ts'
export type { CrashPointStep } from './crash-points.ts'
export { phaseTwoStep, withCrashPoints } from './crash-points.ts'
export type { PoolTarget, ServerIdentity } from './database-server.ts'
export {
  type CommitRow,
  canDecide,
  type DecidingSession,
  type DecisionRow,
  type DecisionStore,
  type DecisionStoreOptions,
  type DecisionTables,
  DecisionTablesError,
  type DeferredCommitRow,
  HIDDEN_TIMELINE,
  type History,
  type InsertResult,
  type RefusedInsert,
  type StoredClaim,
  type StoreState,
} from './decisions/decision-store.ts'
export {
  type DecisionDialect,
  formatNames,
  parseNames,
  type Query,
  type TableNames,
  type TablesProblem,
} from './decisions/sql-decision-tables.ts'
export { mayUseInternals, versionOf } from './driver-internals.ts'
export {
  BranchAbortedError,
  BranchEndedError,
  BranchEscapedError,
  BranchNotPreparableError,
  BranchOutcomeUnknownError,
  BranchStatementRefusedError,
  DriverMissingError,
  escapeIn,
  INCOMPLETE_ROLLBACK,
  NestedTransactionOpenError,
  ResourceExhaustedError,
  ResourceMisconfiguredError,
  ResourceUnavailableError,
  UNREPORTED_ROLLBACK,
  UnsafeCallError,
} from './errors.ts'
export type {
  Blocked,
  BlockedSession,
  BranchInDoubt,
  DatabaseInspector,
  InDoubtReport,
  InspectionScope,
  LockedTable,
  Observation,
} from './inspection.ts'
export { blocked, clockObservation, error, NOTHING_BLOCKED, ok, warning } from './inspection.ts'
export {
  type CompleteKeyRow,
  canKeepKeys,
  EXPIRED_KEYS_MAX,
  KEY_VERSION,
  type KeyedSession,
  type KeyRow,
  type KeyStore,
  type KeyStoreOptions,
  KeyTableError,
  type Reservation,
  reservationOf,
  type StoredKey,
} from './keys/key-store.ts'
export type { LockView, LockWait, LockWaitSource } from './lock-waits.ts'
export { LOCK_QUERY_MS_MAX, sessionNumbers } from './lock-waits.ts'
export { once } from './once.ts'
export type { CommitOrdering, OrderedBranch, OrderingRequest } from './ordering/commit-ordering.ts'
export { FENCE, FENCED, GLOBALLY_SERIALIZABLE } from './ordering/commit-ordering.ts'
export { interceptMethods, missingMember, observeMethod, skipCacheWrites } from './orm-objects/intercept.ts'
export { Restorer } from './orm-objects/restorer.ts'
export { isMutable, Snapshot } from './orm-objects/snapshot.ts'
export { undoOnFailure } from './orm-objects/undos.ts'
export { awaitsOutcome, PARTICIPANT, type TypeOrmSource } from './orm-objects/unjoined-typeorm.ts'
export {
  type Access,
  type ApplicationSession,
  assertUsable,
  CALL_MS_MAX,
  CANCEL_MS_MAX,
  END_MS_MAX,
  type ErrorClassifier,
  hasServerSessionId,
  isReleaseTaken,
  mayCancel,
  type PooledSession,
  releaseAfter,
  type SparePool,
  takeRelease,
  withSession,
  withSessionTimeout,
} from './pooled-session.ts'
export { ambientMethods, branchFacade, Loan, lending } from './pools/connection-loans.ts'
export { admitCall, ConnectionWatch, needsAdmission, watchPoolClass } from './pools/connection-watch.ts'
export {
  type Address,
  addParticipant,
  inCallersTransaction,
  participantAt,
  refuseWrite,
  watchCopies,
} from './pools/other-connections.ts'
export { PoolWatch, type RunStatement } from './pools/pool-watch.ts'
export { facade, intercept, interceptClass, type Method, type Own } from './pools/proxies.ts'
export { addTracker, inTrackedScope, type TransactionTracker, track, trackerOf } from './pools/transaction-tracker.ts'
export type {
  BranchIdentity,
  BranchPlace,
  Evidence,
  ListOptions,
  PreparedBranch,
  PreparedBranches,
  SettleResult,
  UnlistedBranch,
  WitnessEntry,
  WitnessRange,
  WitnessRows,
} from './prepared-branches.ts'
export { committedSiblings, gidPrefixesOf, matchWitnessRows, witnessRowsIn } from './prepared-branches.ts'
export type { PreparedSlots } from './prepared-slot-gate.ts'
export { admissionLimit, PreparedSlotGate } from './prepared-slot-gate.ts'
export type {
  AnyResource,
  BeginOptions,
  BranchSession,
  IsolationLevel,
  PrepareResult,
  Resource,
  ResourceKind,
  SetupProblem,
  UnpreparedLocks,
} from './resource.ts'
export { databaseNames, ISOLATION_LEVELS } from './resource.ts'
export { databaseCodesOf, isFromDatabase, isRetryable, sayRetryable } from './retryable.ts'
export type { SequelizeShape } from './sequelize/internals.ts'
export { isSequelize, overSequelize } from './sequelize/sequelize.ts'
export type { SharedPool } from './session-allocator.ts'
export { sessionAllocator, sharedPool } from './session-allocator.ts'
export { beginInSession } from './session-request.ts'
export { poolLike } from './spare-sessions.ts'
export { SqlResource } from './sql-resource.ts'
export { assertPool, pgClientIn, unsupportedPool } from './supported-pools.ts'
export { describeWrite, follow, type NameUse, type Reach, Survey, usesIn } from './survey.ts'
export type { Ask, SessionFacts } from './tables/catalog.ts'
export { askThrough, readFacts } from './tables/catalog.ts'
export { deleteByKey, mysqlJoinedDelete } from './tables/delete-by-key.ts'
export type { SqlKind } from './tables/dialect.ts'
export { columnsOf, findSession, insertNew, nowOf, quoted, sessionOf } from './tables/dialect.ts'
export { Retention, retentionOption } from './tables/retention.ts'
export type { Frequent, Send, SqlResult, Value } from './tables/statement.ts'
export { filled, frequent, numbered, textOf } from './tables/statement.ts'
export { TableLocation } from './tables/table-location.ts'
export { databaseOption, tableOptions } from './tables/table-options.ts'
export { CREATES_TEMPORARY, classify, isOrdinary, type SqlFacts, statementsOf } from './text/classify.ts'
export { MYSQL_SYNTAX, POSTGRES_SYNTAX, type Syntax } from './text/lexer.ts'
export { isQuery, NO_GUARD, ROW_LOCK, SHARE_LOCK } from './text/plain-reads.ts'
export type { SqlStatement } from './text/sql-statement.ts'
export { statementHead } from './text/statement-head.ts'
export { LEVEL_OPTION, mayHideEnd, type StatementRules } from './text/statement-rules.ts'
export { warnOfAbandonedWork, warnOnce } from './warn-once.ts'
