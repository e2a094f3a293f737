import type * as z from 'zod'
import type { NodeId } from '../../base/index.ts'
import type { MembersView } from '../../consensus/decision-log/index.ts'
import type { Knowledge, TransactionView } from '../../protocol/index.ts'
import type { Guard } from '../ledger/index.ts'
import type { ApprovalsAnswer } from './confirmation.ts'
import type { InDoubtAnswer } from './in-doubt.ts'
import type { AdminMethod, REQUEST_SCHEMAS } from './schemas/request-schemas.ts'
import type { ForceAnswer, SettleAnswer, SettlementsAnswer } from './settle.ts'

/** The response type of each method that `askLeader` calls. */
interface LeaderAnswers {
  /** `foreign`: the transaction was not begun against this log. */
  outcome: Knowledge & { readonly foreign?: true }
  list: readonly TransactionView[]
  'in-doubt': InDoubtAnswer
  'members.list': MembersView
  'members.add': MembersView
  'members.promote': MembersView
  'members.demote': MembersView
  'members.remove': MembersView
  transfer: TransferAnswer
  guard: GuardAnswer
  'guard.lift': GuardAnswer
  settle: SettleAnswer
  'settle.force': ForceAnswer
  'settle.acknowledge': SettlementsAnswer
  'settle.list': SettlementsAnswer
  approvals: ApprovalsAnswer
  approve: ForceAnswer | MembersView
}

export type LeaderQuestionName = keyof LeaderAnswers

/** The requests that only the leader answers, each with the type of its answer. */
export type LeaderQuestions = {
  [M in LeaderQuestionName]: {
    readonly question: z.input<(typeof REQUEST_SCHEMAS)[M]> & {
      readonly method: M
      /** Skips the approval by a second operator. Requires a coordinator's certificate and key. */
      readonly alone?: true | undefined
    }
    readonly answer: LeaderAnswers[M]
  }
}

/** The response type of an admin method. */
export type AnswerTo<M extends AdminMethod> = M extends LeaderQuestionName ? LeaderAnswers[M] : object

/** The response to an admin request: its result as JSON, or a refusal. */
export type AdminAnswer =
  | { readonly kind: 'result'; readonly json: string }
  | {
      readonly kind: 'refused'
      readonly code: string
      readonly message: string
      readonly retryable: boolean
      readonly leader: NodeId | undefined
    }

/** The guarded span of txids; null without a guard. */
export interface GuardAnswer {
  readonly guard: Guard | null
}

export interface TransferAnswer {
  readonly leader: number
  /** The node was already the leader. */
  readonly already?: true
}

/** The answer to `backup.begin`. */
export interface BackupBegin {
  readonly id: string
  readonly cluster: string
  readonly index: number
  readonly takenAtMs: number
}

/** The next bytes, in base64; null at the end. */
export interface BackupPiece {
  readonly data: string | null
}
