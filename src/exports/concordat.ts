/** `concordat`: one transaction over many databases and services. */

export {
  ConcordatError,
  InvalidOptionsError,
  type Logger,
  MalformedIdError,
  type Txid,
} from '../base/index.ts'
export {
  type AnswerHeaders,
  afterCommit,
  afterRollback,
  type CallOptions,
  type CommonOptions,
  Concordat,
  ConcordatClosedError,
  type ConcordatOptions,
  CoordinatorUnavailableError,
  currentTransaction,
  type DecidingDatabaseOptions,
  type EmbeddedOptions,
  type KeyOptions,
  KeyPendingError,
  KeyResultError,
  KeyReusedError,
  NestedTransactionError,
  type OutcomeOptions,
  OutcomeUnknownError,
  type RecoveryProblem,
  RequestRefusedError,
  type ResolveReport,
  type Service,
  ServiceBranch,
  service,
  Tenants,
  type TenantsOptions,
  TooManyBranchesError,
  type TracedSpan,
  type Tracer,
  type Transaction,
  TransactionAbortedError,
  type TransactionAbortReason,
  type TransactionCallback,
  TransactionEndedError,
  type TransactionOptions,
  type TransactionOutcome,
  type UnresolvedBranch,
  UnsupportedTransactionError,
} from '../client/index.ts'
export {
  BranchEscapedError,
  DecisionTablesError,
  type IsolationLevel,
  KeyTableError,
  outside,
} from '../databases/sql/index.ts'

// Deprecated: internals that earlier releases exported by accident. They stay because programs may import them.

export {
  /** @deprecated `new Concordat({ coordinators })` parses addresses itself */
  parseAddress,
} from '../base/index.ts'
export {
  /** @deprecated for Concordat's own tests */
  type ConcordatSeams,
  /** @deprecated internal to `concordat/participant` */
  connectParticipant as openParticipantPort,
  /** @deprecated internal to `concordat/joining` */
  type JoinedResource,
  /** @deprecated internal to `concordat/joining` */
  JoinedTransaction,
  /** @deprecated internal to `concordat/joining` */
  JoinedWork,
  /** @deprecated internal to detection */
  LockWaitReporter as WaitWatch,
  /** @deprecated internal to `concordat/participant` */
  type ParticipantOrder,
  /** @deprecated internal to `Concordat` */
  RemoteCoordinators,
} from '../client/index.ts'
