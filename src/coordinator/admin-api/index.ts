/** Admin requests, their responses, and a client. Every CLI command loads this, so it imports no server code. */

export {
  type ActivityHistory,
  type ActivitySample,
  type CauseCount,
  type RecentAnswer,
  type RecentKind,
  type RecentTransaction,
  SLOW_TRANSACTION_MS,
  type TermStart,
  type TransactionCause,
} from './activity.ts'
export {
  AdminRefusedError,
  type AskOptions,
  answerOf,
  askLeader,
  askOwnInDoubt,
  askOwnMembers,
  askRecent,
  askStatus,
  CONSOLE_CLIENT,
  CoordinatorUnreachableError,
  connect,
} from './admin-client.ts'
export type { ApprovalsAnswer, PendingApproval } from './confirmation.ts'
export { confirmationPhrase, summarizeOverride } from './confirmation.ts'

export { leaderOf, problemsOf, type StatusAnswer, tryStatus } from './fleet-status.ts'
export { describeSiblingsOf, type InDoubtAnswer, type InDoubtBranch, type InDoubtResource } from './in-doubt.ts'
export type {
  AdminAnswer,
  AnswerTo,
  BackupBegin,
  BackupPiece,
  GuardAnswer,
  LeaderQuestionName,
  LeaderQuestions,
  TransferAnswer,
} from './methods.ts'
export type {
  EndedBranch,
  ForceAnswer,
  ForceStanding,
  SettleAnswer,
  SettlementsAnswer,
  TransactionTimesView,
} from './settle.ts'
export {
  NothingToAcknowledgeError,
  SettleAgainstDecisionError,
  SettleBusyError,
  SettleNoDecisionError,
  SettleNotPreparedError,
  SettleNotRecordedError,
  SettleTooEarlyError,
  SettleUnfinishedError,
  SettleUnseenError,
} from './settle-errors.ts'
export type { KnownDecision } from './settle-rules.ts'
export { assertMeant, type Meant, standingOf } from './settle-rules.ts'
export type {
  ConfiguredResource,
  DecisionRates,
  LateDecisions,
  MemberStatus,
  NodeStatus,
  ParticipantStatus,
} from './status.ts'
