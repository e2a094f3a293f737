import type { ClusterId, NodeId } from '../../base/index.ts'
import type { DecisionLogStatus } from '../../consensus/decision-log/index.ts'
import type { Guard } from '../ledger/index.ts'

/** The status that a coordinator reports. Counts of the ledger are those of the records that this node has applied. */
export interface CoordinatorStatus {
  readonly clusterId: ClusterId
  readonly leading: boolean
  /** Only while leading. */
  readonly term: number | undefined
  readonly leader: NodeId | undefined
  readonly draining: boolean
  /** Requests and vote rounds without a decision, on the leader. */
  readonly openCount: number
  /** Records that the log has not accepted yet, on the leader. */
  readonly queuedCount: number
  /** Transactions whose votes are being gathered. */
  readonly preparingCount: number
  /** Decided transactions with branches that have not acknowledged. */
  readonly undeliveredCount: number
  /** Finished transactions that the ledger remembers. */
  readonly finishedCount: number
  /** Transactions with a branch that did not end as decided, and that need an operator. */
  readonly heuristicCount: number
  /** Overrides that were not carried out, or not as decided, and that no operator has acknowledged. */
  readonly unacknowledgedCount: number
  /** Since the start of the log. */
  readonly committedCount: number
  readonly abortedCount: number
  /** Txids that were made before this (ms since 1970) may be forgotten; 0 at first. */
  readonly watermarkMs: number
  /**
   * Unknown txids of this span are not decided, because a part of the log was lost and no operator has lifted the
   * guard.
   */
  readonly guard: Guard | undefined
  /** Undefined until every member supports claims. */
  readonly logId: string | undefined
  readonly log: DecisionLogStatus
}
