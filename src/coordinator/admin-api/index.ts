/** The client side of the command line. It loads no server code, so that commands start quickly. */
export { parseAddress } from '../address.ts'
export {
  AdminRefusedError,
  type AskOptions,
  askLeader,
  askOwnInDoubt,
  askOwnMembers,
  askStatus,
  CoordinatorUnreachableError,
} from '../admin-client.ts'
export type { ApprovableOrder } from '../approvals.ts'
export { ConfigError } from '../config-error.ts'
export { describeSiblingsOf, type InDoubtAnswer, type InDoubtBranch, type InDoubtResource } from '../in-doubt-view.ts'
export type { LateDecisions } from '../late-decisions.ts'
export type { LeaderQuestionName, LeaderQuestions } from '../leader-questions.ts'
export { wordsFor } from '../order-words.ts'
export type { DecisionRates } from '../recent-decisions.ts'
export { sendOnce } from '../services/http-exchange.ts'
export { SettleNotPreparedError, SettleTooEarlyError, SettleUnseenError } from '../settle-errors.ts'
export { assertMeant, type Meant, standingOf } from '../settle-rules.ts'
export type { EndedBranch, ForceAnswer, ForceStanding, SettleAnswer, SettlementsAnswer } from '../settle-view.ts'
export type {
  ConfiguredResource,
  MemberStatus,
  NodeStatus,
  ParticipantStatus,
  ResourceStatus,
  TransactionCounts,
} from '../status.ts'
export { leaderOf, problemsOf, type StatusAnswer, tryStatus } from '../status-answers.ts'
export type { TransactionTimesView } from '../transaction-times.ts'
export { typedPath } from '../typed-path.ts'
