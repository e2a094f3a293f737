import type { Txid } from '../../base/index.ts'
import type { BranchRecord, Reply } from '../../protocol/index.ts'
import type { LedgerProposer } from './proposal-queue.ts'
import type { VoteRound } from './vote-round.ts'

/** Receives the reply to a request. The coordinator calls it once and synchronously, so it must be quick. */
export type ReplyTo = (reply: Reply) => void

/** Answers the waiting callers of a transaction when the log refuses its record. */
export type OnDropped = (open: PendingDecision, reason: 'backPressure' | 'diskFull') => void

/**
 * A transaction that this leader is about to decide, with all callers that wait for it. There is at most one for each
 * txid.
 */
export class PendingDecision implements LedgerProposer {
  readonly txid: Txid
  /** The branches of its commit request; undefined during an abort, which covers all branches. */
  readonly branches: readonly BranchRecord[] | undefined
  readonly arrivedMs: number
  /** Whether the log has accepted its first record, so that it may take effect. */
  proposed = false
  /** The vote round; defined while votes are missing. */
  round: VoteRound | undefined = undefined
  readonly #dropped: OnDropped
  #replies: ReplyTo[] = []

  constructor(txid: Txid, branches: readonly BranchRecord[] | undefined, arrivedMs: number, dropped: OnDropped) {
    this.txid = txid
    this.branches = branches
    this.arrivedMs = arrivedMs
    this.#dropped = dropped
  }

  /** The number of waiting callers. */
  get waiting(): number {
    return this.#replies.length
  }

  wait(reply: ReplyTo): void {
    this.#replies.push(reply)
  }

  /** Returns all waiting callers and clears the list. */
  takeReplies(): readonly ReplyTo[] {
    const replies = this.#replies
    this.#replies = []
    return replies
  }

  accepted(): void {
    this.proposed = true
    // PREPARE is sent as soon as the record is proposed, because it need not wait for the disk.
    this.round?.start()
  }

  dropped(reason: 'backPressure' | 'diskFull'): void {
    this.#dropped(this, reason)
  }
}
