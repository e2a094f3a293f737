import {
  type BranchId,
  ChurnMap,
  type Clock,
  InvariantError,
  type Logger,
  type NodeId,
  type Prng,
  type Timer,
  type TrustedTime,
  type Txid,
  txidTimeMs,
  unreachable,
} from '../../base/index.ts'
import type { DecisionLog } from '../../consensus/decision-log/index.ts'
import type {
  AbortRequest,
  BranchRecord,
  ClaimReply,
  ClaimRequest,
  CommitRequest,
  InquireRequest,
  Knowledge,
  Outcome,
  Refusal,
  Reply,
  Vote,
} from '../../protocol/index.ts'
import { guardedRefusal, refusal } from '../../protocol/index.ts'
import type { Ledger, LedgerCommand, LedgerEffect } from '../ledger/index.ts'
import { ClaimRecorder } from './claim-recorder.ts'
import { DecisionDelivery, isRemote } from './decision-delivery.ts'
import { unpack } from './executions.ts'
import type { CoordinatorObserver } from './observer.ts'
import type { CoordinatorOptions } from './options.ts'
import type { ParticipantClient } from './participant-client.ts'
import { type OnDropped, PendingDecision, type ReplyTo } from './pending-decision.ts'
import { ProposalQueue, type Schedule } from './proposal-queue.ts'
import {
  causeName,
  checkAbortBranches,
  checkCommitBranches,
  ledgerRefusal,
  nameSameBranches,
} from './request-checks.ts'
import type { RunningTransactions } from './running-transactions.ts'
import { TxidTimes } from './txid-times.ts'
import { type VoteResult, VoteRound, type VoteRoundParts } from './vote-round.ts'

export interface LeadingCoordinatorParts {
  readonly term: number
  readonly log: DecisionLog
  readonly ledger: Ledger
  readonly running: Pick<RunningTransactions, 'has'>
  readonly clock: Clock
  readonly time: TrustedTime
  readonly prng: Prng
  readonly randomFill: (bytes: Uint8Array) => void
  readonly logger: Logger
  /** Whether this process has seen another leader, or has led before. */
  readonly isWarm: boolean
  readonly options: CoordinatorOptions
  readonly participants: ParticipantClient
  readonly schedule: Schedule
  /** Passes a reply to its caller. */
  readonly answer: (reply: ReplyTo, answer: Reply) => void
  readonly decided: (txid: Txid, outcome: Outcome, durationMs: number | undefined) => void
  readonly ended: CoordinatorObserver['ended']
  /** Called when the log refuses a record because this node does not lead. */
  readonly notLeader: (leader: NodeId | undefined) => void
  /** Called when no transaction is open any more. */
  readonly idle: () => void
}

/**
 * The work of a leader in one term, with all volatile state of a coordinator. It ends with the term. The next leader
 * creates a new one from the ledger (`Ledger.pending`).
 *
 * Invariants:
 * 1. P3: it answers with an outcome only from the ledger, so only after the record was applied.
 * 2. A txid has at most one `PendingDecision`, and that has at most one proposed decision record.
 * 3. Every transaction that is `preparing` in the ledger is open and collects votes, unless its decision may be lost.
 * 4. P9: it proposes no record about a transaction that was begun against another log.
 */
export class LeadingCoordinator {
  readonly #parts: LeadingCoordinatorParts
  readonly #open = new ChurnMap<Txid, PendingDecision>()
  readonly #queue: ProposalQueue
  readonly #claims: ClaimRecorder
  readonly #roundParts: VoteRoundParts
  readonly #watermark: Timer
  readonly #times: TxidTimes
  #spaceLow = false
  #ended = false
  /** Set while the coordinator drains: new transactions are refused. */
  draining = false
  readonly delivery: DecisionDelivery

  constructor(parts: LeadingCoordinatorParts) {
    const { clock, options, log, schedule, notLeader, participants, prng } = parts
    this.#parts = parts
    this.#queue = new ProposalQueue({ log, clock, schedule, options, notLeader })
    this.#claims = new ClaimRecorder({ ...parts, propose: (proposal) => this.#queue.add(proposal) })
    const shared = { clock, participants, prng, options }
    this.#roundParts = { ...shared, decided: (txid, verdict) => this.#verdict(txid, verdict) }
    this.delivery = new DecisionDelivery({
      ...shared,
      ended: parts.ended,
      complete: (txids) => this.propose({ kind: 'completed', txids }),
    })
    this.#times = new TxidTimes(parts)
    this.#watermark = clock.every(options.watermarkPeriodMs, () => this.#housekeeping())
  }

  get term(): number {
    return this.#parts.term
  }

  /** The number of transactions without a decision. */
  get openCount(): number {
    return this.#open.size
  }

  /** When the oldest request arrived that waits for its decision and has a prepared branch, by the monotonic clock. */
  get undecidedSinceMs(): number | undefined {
    for (const { branches, arrivedMs } of this.#open.values())
      if (branches?.some(({ vote }) => vote === 'commit')) return arrivedMs
    return undefined
  }

  /** The number of records that the log has not accepted yet. */
  get queuedCount(): number {
    return this.#queue.length
  }

  /** P6: continues the open transactions of the ledger, and sends every unacknowledged decision again, at once. */
  begin(): void {
    this.#spaceLow = this.#parts.log.status().spaceLow
    this.#claims.identify()
    for (const effect of this.#parts.ledger.pending()) {
      // An old decision: no caller waits for it here, and an earlier leader counted it.
      if (effect.kind === 'decided') this.delivery.start(effect.txid, effect.outcome, effect.branches)
      else this.carryOut(effect)
    }
  }

  /**
   * Ends the term. Waiting callers get OUTCOME_PENDING if their request may still take effect, and NOT_LEADER if the
   * log never got it.
   */
  end(leader: NodeId | undefined): void {
    this.#ended = true
    const offered = this.#queue.flushing
    this.#parts.clock.cancel(this.#watermark)
    this.#queue.clear()
    this.delivery.clear()
    this.#claims.end(leader)
    const open = [...this.#open.values()]
    this.#open.clear()
    for (const transaction of open) {
      transaction.round?.stop()
      const code = transaction.proposed || offered ? 'OUTCOME_PENDING' : 'NOT_LEADER'
      this.#answerAll(transaction, refusal(code, leader))
    }
  }

  claim(request: ClaimRequest, reply: (reply: ClaimReply) => void): void {
    this.#claims.claim(request, reply)
  }

  /** Returns the answer if it is known at once; otherwise calls `reply` later. `abort` and `inquire` do the same. */
  commit(request: CommitRequest, reply: ReplyTo): Reply | undefined {
    const { txid, branches } = request
    const malformed = checkCommitBranches(branches)
    if (malformed !== undefined) return malformed
    if (this.#parts.ledger.isGuarded(txid)) return guardedRefusal()
    const open = this.#open.get(txid)
    if (open !== undefined) return join(open, branches, this.#withAbortDelivery(txid, branches, reply))
    if (this.#claims.isForeign(txid)) return this.#refuseForeign(reply)

    const known = this.#parts.ledger.answer(txid)
    switch (known.kind) {
      case 'aborted':
        return this.#deliverAbort(txid, branches, { kind: 'outcome', outcome: known })
      case 'forgotten':
        return refusal('TXN_TOO_OLD')
      case 'committed':
        // A repeat. Only the ledger can compare its branches with those of a finished transaction.
        this.#queue.add({
          command: { kind: 'commit', txid, branches },
          proposer: this.#newOpen(txid, branches, reply),
          reserve: true,
        })
        return undefined
      case 'preparing':
        throw new InvariantError('a transaction whose votes are being gathered is open')
      case 'unknown':
        return this.#commitNew(request, reply)
      default:
        return unreachable(known)
    }
  }

  abort(request: AbortRequest, reply: ReplyTo): Reply | undefined {
    const { txid, branches } = request
    const malformed = checkAbortBranches(branches)
    if (malformed !== undefined) return malformed
    if (this.#parts.ledger.isGuarded(txid)) return guardedRefusal()
    const participant = causeName(request.participant)
    const open = this.#open.get(txid)
    if (open !== undefined) {
      open.wait(this.#withAbortDelivery(txid, branches, reply))
      open.round?.abort('requested', participant)
      return undefined
    }
    // The caller may not know of an earlier commit request, which the other log or the lost part of this one has
    // committed.
    if (this.#claims.isForeign(txid) || this.#parts.ledger.isLost(txid)) return this.#refuseForeign(reply)
    const known = this.#parts.ledger.answer(txid)
    if (known.kind !== 'unknown') return this.#deliverAbort(txid, branches, { kind: 'outcome', outcome: known })
    return this.#abortUnknown({ kind: 'aborted', txid, reason: 'requested', participant, branches }, reply)
  }

  inquire({ txid, settle, isOrdered = false, holder }: InquireRequest, reply: ReplyTo): Reply | undefined {
    const { ledger, running } = this.#parts
    const isLost = ledger.isLost(txid)
    const isForeign = this.#claims.isForeign(txid)
    // The decision is unknown, but an operator may have recorded an override. Participants finish their branches
    // themselves, so the owner of that branch receives the override as its answer.
    const isUndecidable = isLost || isForeign || ledger.isGuarded(txid)
    const ordered = isUndecidable && holder !== undefined ? ledger.ordered(txid, holder) : undefined
    if (ordered !== undefined) return { kind: 'outcome', outcome: ordered }
    if (ledger.isGuarded(txid)) return guardedRefusal()
    const open = this.#open.get(txid)
    if (open?.round?.open) {
      // This read must be linearizable: another leader may have decided the transaction and answered its caller.
      this.#readLinearizably(txid, reply)
      return undefined
    }
    if (open !== undefined) {
      open.wait(reply)
      return undefined
    }
    const known = ledger.answer(txid)
    if (known.kind !== 'unknown') return { kind: 'outcome', outcome: known }
    // An operator may abort a transaction of a lifted guard this way, but an orphan only branch by branch.
    const mayAbort = isOrdered ? isLost || !isForeign : !isLost && !isForeign && !running.has(txid)
    if (!settle || !mayAbort) {
      this.#readLinearizably(txid, reply)
      return undefined
    }
    // P5: the tombstone is written before the caller receives "aborted", so it can never be committed later.
    const tombstone = { kind: 'aborted', txid, reason: 'presumed', participant: undefined, branches: [] } as const
    return this.#abortUnknown(tombstone, reply)
  }

  /** Counts a participant's answer to PREPARE. */
  vote(txid: Txid, branch: BranchId, vote: Vote, evidence: string | undefined, from?: string): void {
    const open = this.#open.get(txid)
    if (open?.round !== undefined) open.round.vote(branch, vote, evidence, from)
    else this.delivery.resend(txid, branch)
  }

  /**
   * Aborts the transactions that wait for a vote of a participant that has left permanently. Waiting for the deadline
   * would keep locks longer.
   */
  participantGone(name: string): void {
    for (const { round } of [...this.#open.values()]) round?.gone(name)
  }

  /** Records that branches have carried out the decision. */
  ack(txid: Txid, branches: readonly BranchId[], from?: string): void {
    this.delivery.ack(txid, branches, from)
  }

  /** Writes a record that no caller waits for. */
  propose(command: LedgerCommand): void {
    if (!this.#ended) this.#queue.add({ command, proposer: undefined, reserve: true })
  }

  /** The time, by its txid, of the oldest unfinished transaction; undefined when all are finished. */
  oldestTxidMs(): number | undefined {
    let oldestMs: number | undefined
    for (const transactions of [this.#open.values(), this.delivery.list()]) {
      for (const { txid } of transactions) oldestMs = Math.min(oldestMs ?? Number.POSITIVE_INFINITY, txidTimeMs(txid))
    }
    return oldestMs
  }

  /** Offers waiting records again, because the log has applied entries and may have room. */
  applied(): void {
    this.#queue.unstall()
  }

  /** Carries out the effects of an applied record. */
  carryOut(effect: LedgerEffect): void {
    switch (effect.kind) {
      case 'askVotes':
        this.#askVotes(effect.txid, effect.timeoutMs, unpack(effect.branches))
        break
      case 'decided':
        this.#decided(effect.txid, effect.outcome, effect.branches)
        break
      case 'alreadyDecided':
        this.#close(effect.txid, { kind: 'outcome', outcome: effect.outcome })
        break
      case 'refused':
        this.#close(effect.txid, ledgerRefusal(effect.reason))
        break
      case 'completed':
        this.delivery.forget(effect.txid)
        break
      case 'identified':
        this.#claims.identified()
        break
      case 'claimed':
        this.#claims.claimed(effect.claim)
        break
      default:
        unreachable(effect)
    }
  }

  #commitNew({ txid, branches, timeoutMs }: CommitRequest, reply: ReplyTo): Refusal | undefined {
    const refused = this.#overload() ?? this.#undelivered() ?? this.#closedToNew() ?? this.#times.tooNew(txid)
    if (refused !== undefined) return refused
    // P1: the lost part of the log may hold its abort, and some branches may have carried that out.
    if (this.#parts.ledger.isLost(txid)) return refusal('TXN_TOO_OLD')
    const proposer = this.#newOpen(txid, branches, reply)
    const boundedMs = boundTimeout(timeoutMs, this.#parts.options.timeoutMaxMs)
    this.#queue.add({ command: this.#firstRecord(proposer, boundedMs, branches), proposer, reserve: false })
    return undefined
  }

  /** Returns the first record of a transaction: the decision itself if no vote is missing, otherwise `prepared`. */
  #firstRecord(open: PendingDecision, timeoutMs: number, branches: readonly BranchRecord[]): LedgerCommand {
    const { txid } = open
    const { participants } = this.#parts
    const unknown = branches.find(({ kind, participant }) => kind !== 'local' && !participants.knows(participant))
    if (unknown !== undefined) {
      // This participant can neither vote nor get the decision. Aborting now instead of at the deadline releases the
      // other branches' locks.
      return { kind: 'aborted', txid, reason: 'unreachable', participant: causeName(unknown.participant), branches }
    }
    if (branches.every(({ vote }) => vote !== undefined)) return { kind: 'commit', txid, branches }
    open.round = new VoteRound(this.#roundParts, txid, timeoutMs, branches)
    return { kind: 'prepared', txid, timeoutMs, branches }
  }

  #abortUnknown(command: Extract<LedgerCommand, { kind: 'aborted' }>, reply: ReplyTo): Refusal | undefined {
    // This is accepted even while many decisions are undelivered: those wait for one database, and this abort frees
    // locks in others.
    const refused = this.#overload()
    if (refused !== undefined) return refused
    // It may use the reserved disk space, because prepared branches hold their locks until it is written.
    this.#queue.add({ command, proposer: this.#newOpen(command.txid, undefined, reply), reserve: true })
    return undefined
  }

  #withAbortDelivery(txid: Txid, branches: readonly BranchRecord[], reply: ReplyTo): ReplyTo {
    if (!branches.some(isRemote)) return reply
    return (answer) => {
      // Scheduled after the effects of the record that answers, because they end the deliveries of this transaction.
      this.#parts.schedule(() => this.#deliverAbort(txid, branches, answer))
      reply(answer)
    }
  }

  /**
   * P7: a transaction that was presumed aborted names no branches in the log. If a client names them afterwards, it has
   * notified no service, so this leader sends them the abort. A service that it can't reach drops the branch at the
   * transaction's deadline.
   */
  #deliverAbort(txid: Txid, branches: readonly BranchRecord[], answer: Reply): Reply {
    if (answer.kind !== 'outcome' || answer.outcome.kind !== 'aborted' || this.#ended) return answer
    const services = branches.filter(isRemote)
    if (services.length > 0 && this.delivery.get(txid) === undefined)
      this.delivery.start(txid, answer.outcome, services)
    return answer
  }

  #newOpen(txid: Txid, branches: readonly BranchRecord[] | undefined, reply: ReplyTo | undefined): PendingDecision {
    this.#times.heard(txid)
    const open = new PendingDecision(txid, branches, this.#parts.clock.monotonicMs(), this.#dropped)
    if (reply !== undefined) open.wait(reply)
    this.#open.set(txid, open)
    return open
  }

  readonly #dropped: OnDropped = (open, reason) => {
    this.#open.delete(open.txid)
    open.round?.stop()
    if (reason === 'diskFull') this.#spaceLow = true
    this.#answerAll(open, refusal(reason === 'diskFull' ? 'DISK_FULL' : 'OVERLOADED'))
    this.#checkIdle()
  }

  /** There is already an open round if this leader proposed the record, but not if an earlier leader did. */
  #askVotes(txid: Txid, timeoutMs: number, branches: readonly BranchRecord[]): void {
    if (this.#open.has(txid)) return
    const open = this.#newOpen(txid, branches, undefined)
    // No replica reads a clock, so the log does not contain the remaining time, and the recorded timeout starts again.
    open.round = new VoteRound(this.#roundParts, txid, timeoutMs, branches)
    open.accepted()
  }

  #verdict(txid: Txid, verdict: VoteResult): void {
    // `prepared` names the branches and precedes both records in the log. A commit repeats them with their votes, so
    // that a later leader does not ask readers again and the resolver has the evidence.
    if (verdict.kind === 'commit') return this.propose({ kind: 'commit', txid, branches: verdict.branches })
    const participant = causeName(verdict.participant)
    this.propose({ kind: 'aborted', txid, reason: verdict.reason, participant, branches: [] })
  }

  #decided(txid: Txid, outcome: Outcome, branches: readonly BranchRecord[]): void {
    const open = this.#open.get(txid)
    const durationMs = open?.waiting ? this.#parts.clock.monotonicMs() - open.arrivedMs : undefined
    // If no branch needs the decision, the ledger has already completed the transaction.
    if (branches.length > 0) this.delivery.add(txid, outcome, branches, durationMs)
    // P1: the answers to participants depend on the branches that the decision covers, so these are registered first.
    this.#close(txid, { kind: 'outcome', outcome })
    // The callers are answered first, because calls to services take a moment to start.
    this.delivery.begin(txid)
    this.#parts.decided(txid, outcome, durationMs)
  }

  #close(txid: Txid, answer: Reply): void {
    const open = this.#open.get(txid)
    if (open === undefined) return
    this.#open.delete(txid)
    open.round?.stop()
    this.#answerAll(open, answer)
    this.#checkIdle()
  }

  /**
   * This refusal is final, so the leadership is confirmed first: a deposed leader lacks the claims of its successor.
   */
  #refuseForeign(reply: ReplyTo): undefined {
    const { log, answer } = this.#parts
    const deposed = (): void => answer(reply, refusal('NOT_LEADER', log.status().raft.leader))
    log.readBarrier().then(() => (this.#ended ? deposed() : answer(reply, refusal('TXN_FOREIGN'))), deposed)
  }

  #readLinearizably(txid: Txid, reply: ReplyTo): void {
    const { log, answer } = this.#parts
    log.readBarrier().then(
      () => answer(reply, { kind: 'outcome', outcome: this.#currentKnowledge(txid) }),
      () => answer(reply, refusal('NOT_LEADER', log.status().raft.leader)),
    )
  }

  /**
   * What is known now. Votes are collected as soon as `prepared` is proposed, before the ledger has it, and by the
   * application before it asks for the decision.
   */
  #currentKnowledge(txid: Txid): Knowledge {
    const known = this.#parts.ledger.answer(txid)
    if (known.kind !== 'unknown') return known
    const isGathering = this.#open.get(txid)?.round?.open === true || this.#parts.running.has(txid)
    return isGathering ? { kind: 'preparing' } : known
  }

  #overload(): Refusal | undefined {
    return this.#open.size < this.#parts.options.openMax ? undefined : refusal('OVERLOADED')
  }

  #undelivered(): Refusal | undefined {
    return this.delivery.size < this.#parts.options.undeliveredMax ? undefined : refusal('OVERLOADED')
  }

  #closedToNew(): Refusal | undefined {
    if (this.draining) return refusal('SHUTTING_DOWN')
    return this.#spaceLow ? refusal('DISK_FULL') : undefined
  }

  #housekeeping(): void {
    this.#spaceLow = this.#parts.log.status().spaceLow
    this.#claims.identify()
    const beforeMs = this.#times.watermark()
    if (beforeMs !== undefined) this.propose({ kind: 'watermark', beforeMs })
  }

  #checkIdle(): void {
    if (this.#open.size === 0) this.#parts.idle()
  }

  #answerAll(open: PendingDecision, answer: Reply): void {
    for (const reply of open.takeReplies()) this.#parts.answer(reply, answer)
  }
}

/** Adds a caller to a transaction that is being decided. */
function join(open: PendingDecision, branches: readonly BranchRecord[], reply: ReplyTo): Refusal | undefined {
  if (open.branches !== undefined && !nameSameBranches(open.branches, branches)) return refusal('TXN_OTHER_BRANCHES')
  open.wait(reply)
  return undefined
}

/** The client's timeout as a whole number of milliseconds within the limits. */
function boundTimeout(timeoutMs: number, timeoutMaxMs: number): number {
  return Number.isFinite(timeoutMs) ? Math.ceil(Math.min(Math.max(timeoutMs, 0), timeoutMaxMs)) : timeoutMaxMs
}
