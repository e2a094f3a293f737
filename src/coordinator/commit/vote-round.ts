import {
  type BranchId,
  type Clock,
  hit,
  isExecution,
  type Prng,
  resendDelayMs,
  type Timer,
  type Txid,
} from '../../base/index.ts'
import {
  type AbortReason,
  type BranchRecord,
  ESCAPED,
  RETRYABLE,
  type Vote,
  withEscapeMark,
} from '../../protocol/index.ts'
import type { CoordinatorOptions } from './options.ts'
import type { ParticipantClient } from './participant-client.ts'

/** The result of a vote round. */
export type VoteResult =
  /** Every branch has voted, and none voted abort. The records hold votes and evidence. */
  | { readonly kind: 'commit'; readonly branches: readonly BranchRecord[] }
  | { readonly kind: 'abort'; readonly reason: AbortReason; readonly participant: string | undefined }

export interface VoteRoundParts {
  readonly clock: Clock
  readonly participants: ParticipantClient
  readonly prng: Prng
  readonly options: CoordinatorOptions
  /** Called at most once, and never after `stop`. */
  readonly decided: (txid: Txid, verdict: VoteResult) => void
}

/**
 * Collects the votes of one transaction: it sends PREPARE until each branch has answered, and then gives one verdict.
 *
 * Invariants:
 * 1. The verdict is `commit` only when every branch has voted and none voted `abort`.
 * 2. There is at most one verdict. Later votes, repeats and the deadline have no effect.
 */
export class VoteRound {
  readonly #parts: VoteRoundParts
  readonly #txid: Txid
  readonly #timeoutMs: number
  readonly #branches: Map<BranchId, BranchRecord>
  readonly #missing: Map<BranchId, BranchRecord>
  #attempts = 0
  #started = false
  #ended = false
  readonly #deadline: Timer
  #resend: Timer | undefined

  /** The time for the votes begins now, but PREPARE is sent only after `start`. */
  constructor(parts: VoteRoundParts, txid: Txid, timeoutMs: number, branches: readonly BranchRecord[]) {
    this.#parts = parts
    this.#txid = txid
    this.#timeoutMs = timeoutMs
    this.#branches = new Map(branches.map((record) => [record.branch, record]))
    this.#missing = new Map(branches.filter(({ vote }) => vote === undefined).map((record) => [record.branch, record]))
    this.#deadline = parts.clock.after(timeoutMs, () => this.#expire())
  }

  /** Whether the verdict is still open. */
  get open(): boolean {
    return !this.#ended
  }

  /** Sends PREPARE to every branch that has not voted, and repeats it with back-off. */
  start(): void {
    if (this.#ended) return
    this.#started = true
    if (this.#missing.size === 0) this.#end({ kind: 'commit', branches: [...this.#branches.values()] })
    else this.#send()
  }

  /** Counts a participant's vote. Ignores repeats, unknown branches, and branches that do not belong to `from`. */
  vote(branch: BranchId, vote: Vote, evidence: string | undefined, from?: string): void {
    const record = this.#missing.get(branch)
    if (from !== undefined && record?.participant !== from) return
    // Before the start the log may still refuse the transaction, so there must be no verdict. PREPARE will bring this
    // vote again.
    if (record === undefined || this.#ended || !this.#started) return
    hit('coordinator.vote.before-count', this.#txid)
    this.#count(record, vote, evidence)
    hit('coordinator.vote.counted', this.#txid)
  }

  #count(record: BranchRecord, vote: Vote, evidence: string | undefined): void {
    const { branch } = record
    if (vote === 'abort') {
      // Every release can read `unreachable` in the log, and retries after it.
      const reason = evidence === RETRYABLE ? 'unreachable' : 'votedAbort'
      this.abort(reason, evidence === ESCAPED ? withEscapeMark(record.participant) : record.participant)
      return
    }
    this.#missing.delete(branch)
    this.#branches.set(branch, { ...record, vote, evidence })
    if (this.#missing.size === 0) this.#end({ kind: 'commit', branches: [...this.#branches.values()] })
  }

  /** Ends the round with `abort` if it lacks a vote of this participant, which has left permanently. */
  gone(participant: string): void {
    for (const record of this.#missing.values()) {
      if (record.participant === participant) return this.abort('unreachable', participant)
    }
  }

  /** Ends the round with `abort` for an external reason. */
  abort(reason: AbortReason, participant: string | undefined): void {
    if (!this.#ended) this.#end({ kind: 'abort', reason, participant })
  }

  /** Ends the round without a verdict, because this node no longer leads. */
  stop(): void {
    this.#ended = true
    for (const timer of [this.#deadline, this.#resend]) if (timer !== undefined) this.#parts.clock.cancel(timer)
  }

  #expire(): void {
    const [slow] = this.#missing.values()
    this.abort('deadline', slow?.participant)
  }

  #end(verdict: VoteResult): void {
    this.stop()
    this.#parts.decided(this.#txid, verdict)
  }

  #send(): void {
    const { participants, clock, prng, options } = this.#parts
    // Set the timer first, because a participant in this process may answer before `send` returns.
    this.#resend = clock.after(resendDelayMs(this.#attempts++, prng, options), () => this.#send())
    for (const { branch, participant, evidence } of [...this.#missing.values()]) {
      if (this.#ended) return
      participants.send(participant, {
        kind: 'prepare',
        txid: this.#txid,
        branch,
        participant,
        timeoutMs: this.#timeoutMs,
        ...(isExecution(branch) && evidence !== undefined && { evidence }),
      })
    }
  }
}
