/** `concordat`: one transaction over many databases and services. */

// Names marked as deprecated are parts of Concordat itself. Earlier releases exported them by accident, so programs may import them.

export {
  ConcordatError,
  InvalidOptionsError,
  type Logger,
  MalformedIdError,
  /** @deprecated `new Concordat({ coordinators })` reads addresses itself */
  parseAddress,
  type Txid,
} from '../base/index.ts'
export {
  type AnswerHeaders,
  type CallOptions,
  type CommonOptions,
  Concordat,
  ConcordatClosedError,
  type ConcordatOptions,
  /** @deprecated for Concordat's own tests */
  type ConcordatSeams,
  CoordinatorUnavailableError,
  /** @deprecated a part of `concordat/participant` */
  connectParticipant as openParticipantPort,
  currentTransaction,
  type EmbeddedOptions,
  /** @deprecated a part of `concordat/joining` */
  type JoinedResource,
  /** @deprecated a part of `concordat/joining` */
  JoinedTransaction,
  /** @deprecated a part of `concordat/joining` */
  JoinedWork,
  /** @deprecated a part of the deadlock detection */
  LockWaitReporter as WaitWatch,
  NestedTransactionError,
  OutcomeUnknownError,
  /** @deprecated a part of `concordat/participant` */
  type ParticipantOrder,
  /** @deprecated a part of `Concordat` */
  RemoteCoordinators,
  RequestRefusedError,
  type Service,
  ServiceBranch,
  service,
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
} from '../client/index.ts'
export { type IsolationLevel, outside } from '../databases/sql/index.ts'
