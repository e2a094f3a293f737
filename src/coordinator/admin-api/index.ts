/** The client side of the command line. It loads no server code, so that commands start quickly. */

export type { ApprovableOrder } from '../admin/approvals.ts'
export type { LateDecisions } from '../admin/late-decisions.ts'
export type { DecisionRates } from '../admin/recent-decisions.ts'
export type { TransactionTimesView } from '../admin/transaction-times.ts'
export { parseAddress } from '../config/address.ts'
export { ConfigError } from '../config/config-error.ts'
export { typedPath } from '../config/typed-path.ts'
export { sendOnce } from '../participants/http/http-exchange.ts'
export {
  AdminRefusedError,
  type AskOptions,
  askLeader,
  askOwnInDoubt,
  askOwnMembers,
  askStatus,
  CoordinatorUnreachableError,
} from './admin-client.ts'
export { describeSiblingsOf, type InDoubtAnswer, type InDoubtBranch, type InDoubtResource } from './in-doubt-view.ts'
export type { LeaderQuestionName, LeaderQuestions } from './leader-questions.ts'
export { wordsFor } from './order-words.ts'
export { SettleNotPreparedError, SettleTooEarlyError, SettleUnseenError } from './settle-errors.ts'
export { assertMeant, type Meant, standingOf } from './settle-rules.ts'
export type { EndedBranch, ForceAnswer, ForceStanding, SettleAnswer, SettlementsAnswer } from './settle-view.ts'
export type {
  ConfiguredResource,
  MemberStatus,
  NodeStatus,
  ParticipantStatus,
  ResourceStatus,
  TransactionCounts,
} from './status.ts'
export { leaderOf, problemsOf, type StatusAnswer, tryStatus } from './status-answers.ts'
