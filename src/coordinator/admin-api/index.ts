/** The client side of the command line. It loads no server code, so that commands start quickly. */

export type { AdminAnswer, BackupBegin, BackupPiece, GuardAnswer, TransferAnswer } from './admin-answer.ts'
export {
  AdminRefusedError,
  type AskOptions,
  answerOf,
  askLeader,
  askOwnInDoubt,
  askOwnMembers,
  askStatus,
  CoordinatorUnreachableError,
  connect,
} from './admin-client.ts'
export type { Release } from './feature-probe.ts'
export { askReleases, SETTLEMENTS } from './feature-probe.ts'
export { describeSiblingsOf, type InDoubtAnswer, type InDoubtBranch, type InDoubtResource } from './in-doubt-view.ts'
export type { AnswerTo, LeaderQuestionName, LeaderQuestions } from './leader-questions.ts'
export type { ApprovableOrder, ApprovalsAnswer, OrderWords } from './order-words.ts'
export { wordsFor, wordsOfOrder } from './order-words.ts'
export {
  NothingToAcknowledgeError,
  SettleBusyError,
  SettleMixedVersionsError,
  SettleNotPreparedError,
  SettleNotRecordedError,
  SettleTooEarlyError,
  SettleUnfinishedError,
  SettleUnseenError,
} from './settle-errors.ts'
export type { KnownDecision } from './settle-rules.ts'
export { assertMeant, type Meant, standingOf } from './settle-rules.ts'
export type {
  EndedBranch,
  ForceAnswer,
  ForceStanding,
  SettleAnswer,
  SettlementsAnswer,
  TransactionTimesView,
} from './settle-view.ts'
export type {
  ConfiguredResource,
  DecisionRates,
  LateDecisions,
  MemberStatus,
  NodeStatus,
  ParticipantStatus,
  ResourceStatus,
  TransactionCounts,
} from './status.ts'
export { leaderOf, problemsOf, type StatusAnswer, tryStatus } from './status-answers.ts'
