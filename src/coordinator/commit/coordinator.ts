import { randomFillSync } from 'node:crypto'
import {
  assert,
  type BranchId,
  type Clock,
  type ClusterId,
  isArmed,
  type Logger,
  type NodeId,
  Prng,
  silentLogger,
  TrustedTime,
  type Txid,
  txidTimeMs,
  withPoints,
} from '../../base/index.ts'
import type { DecisionLog, StateRestore } from '../../consensus/decision-log/index.ts'
import type {
  AbortRequest,
  BranchRecord,
  ClaimReply,
  ClaimRequest,
  CommitRequest,
  Decision,
  InquireRequest,
  Knowledge,
  Outcome,
  Refusal,
  Reply,
  Settlement,
  TransactionView,
  Vote,
} from '../../protocol/index.ts'
import { refusal } from '../../protocol/index.ts'
import {
  decodeCommands,
  type Guard,
  Ledger,
  type LedgerCommand,
  type LedgerEffect,
  type ListFilter,
  type WitnessedBranch,
} from '../ledger/index.ts'
import type { CoordinatorStatus } from './coordinator-status.ts'
import type { OverdueBranch, UndeliveredDecision } from './decision-delivery.ts'
import { Executions, unpackRequest, unpackSettlements, unpackView } from './executions.ts'
import { LeadingCoordinator } from './leading-coordinator.ts'
import { LEADER_POINTS, PARTICIPANT_POINTS } from './message-crash-points.ts'
import type { CoordinatorObserver } from './observer.ts'
import { OpenOverrides, type OperatorRecord, OperatorRecords } from './operator-records.ts'
import { COORDINATOR_DEFAULTS, type CoordinatorOptions } from './options.ts'
import { noParticipants, type ParticipantClient } from './participant-client.ts'
import type { ReplyTo } from './pending-decision.ts'
import type { Schedule } from './proposal-queue.ts'
import { hitRecord, type RecordMoment } from './record-crash-points.ts'
import { RunningTransactions } from './running-transactions.ts'

export interface CoordinatorParts {
  /** The replicated log. The coordinator starts and closes it. */
  readonly log: DecisionLog
  readonly clusterId: ClusterId
  readonly clock: Clock
  /** Seeds the jitter of re-sends. */
  readonly seed: number
  /** Generates the id of a new log. Default: the system's generator. */
  readonly randomFill?: (bytes: Uint8Array) => void
  readonly options?: Partial<CoordinatorOptions>
  readonly logger?: Logger
  /** Sends to participants in other processes. Without it, a commit that needs their votes aborts as `unreachable`. */
  readonly participants?: ParticipantClient
  /**
   * Schedules the batching of records into one log entry. The default, `queueMicrotask`, batches the requests of one
   * socket read. The log batches the entries of a whole event loop turn anyway, and a second `setImmediate` would cost
   * a lone caller another turn.
   */
  readonly schedule?: Schedule
  readonly observers?: readonly CoordinatorObserver[]
}

/**
 * The shell around the ledger. It turns requests into log records and applies committed records. While this node leads,
 * it also carries out the ledger's effects.
 *
 * Requests take a callback instead of returning a promise: at a hundred thousand decisions a second a promise for each
 * would cost more than the decision. A callback is called exactly once, possibly before the call returns.
 *
 * @example
 * const coordinator = new Coordinator({ log, clusterId, clock: systemClock, seed: 1 })
 * await coordinator.start()
 * coordinator.commit({ clusterId, txid, timeoutMs: 30_000, branches }, (reply) => console.log(reply))
 */
export class Coordinator {
  readonly clusterId: ClusterId
  /** The transactions that connected applications report as running. The server updates it. */
  readonly running = new RunningTransactions(() => this.#parts.clock.monotonicMs())
  readonly #parts: CoordinatorParts
  readonly #options: CoordinatorOptions
  readonly #logger: Logger
  readonly #prng: Prng
  readonly #ledger = new Ledger()
  readonly executions = new Executions(this.#ledger, this.running)
  readonly #observers: Set<CoordinatorObserver>
  /** Created when this process becomes leader for the first time. */
  #time: TrustedTime | undefined
  #leadership: LeadingCoordinator | undefined
  #leader: NodeId | undefined
  #hasSeenLeader = false
  #draining = false
  #closed = false
  readonly #idleWaiters: (() => void)[] = []
  readonly #operatorRecords = new OperatorRecords()
  readonly #overrides = new OpenOverrides()
  #effects: LedgerEffect[] = []

  constructor(parts: CoordinatorParts) {
    this.clusterId = parts.clusterId
    this.#parts = parts
    this.#options = { ...COORDINATOR_DEFAULTS, ...parts.options }
    this.#logger = parts.logger ?? silentLogger
    this.#prng = new Prng(parts.seed)
    this.#observers = new Set(parts.observers)
  }

  /** Starts the log. From then on this coordinator follows it, and leads when the log says so. */
  async start(): Promise<void> {
    await this.#parts.log.start({
      apply: (payload) => this.#apply(payload),
      leading: (term) => this.#lead(term),
      following: (leader) => this.#follow(leader),
      freeze: () => this.#ledger.freeze(),
      restore: () => this.#restore(),
    })
  }

  /**
   * Decides a transaction. If the request contains every vote, this takes one log entry; otherwise the leader first
   * collects the missing votes. A repeated request with the same txid and branches gets the same answer.
   */
  commit(packed: CommitRequest, reply: ReplyTo): void {
    const request = unpackRequest(packed)
    const now = this.#refuse(request.clusterId) ?? this.#leadership?.commit(request, reply)
    if (now !== undefined) this.#answer(reply, now)
    else for (const observer of this.#observers) observer.requested?.(request.txid, request.branches, request.trace)
  }

  /** Records that an issuer's txids are begun against this log (P9). */
  claim(request: ClaimRequest, reply: (reply: ClaimReply) => void): void {
    const refused = this.#refuse(request.clusterId)
    if (refused !== undefined) this.#answer(reply, refused)
    else this.#leadership?.claim(request, (answer) => this.#answer(reply, answer))
  }

  /** Decides abort durably, unless the transaction is decided already. The answer contains the decision. */
  abort(request: AbortRequest, reply: ReplyTo): void {
    const now = this.#refuse(request.clusterId) ?? this.#leadership?.abort(unpackRequest(request), reply)
    if (now !== undefined) this.#answer(reply, now)
    for (const observer of this.#observers) observer.abortRequested?.()
  }

  /** Answers how a transaction ended. `InquireRequest.settle` says whether to abort an unknown one. */
  inquire(request: InquireRequest, reply: ReplyTo): void {
    const now = this.#refuse(request.clusterId) ?? this.#leadership?.inquire(request, reply)
    if (now !== undefined) this.#answer(reply, now)
  }

  /**
   * As `inquire`. Without `settle`, the answer for a commit also names the participants that have not acknowledged it.
   */
  inquireProgress(request: InquireRequest, reply: ReplyTo): void {
    this.inquire(request, (answer) => {
      if (request.settle || answer.kind !== 'outcome' || answer.outcome.kind !== 'committed') return reply(answer)
      const uncommitted = this.awaited(request.txid)?.map(({ participant }) => participant)
      this.#answer(reply, uncommitted === undefined ? refusal('NOT_LEADER', this.#leader) : { ...answer, uncommitted })
    })
  }

  /** Notifies the observers of a refusal. The server calls it for requests that it refuses before they get here. */
  noteRefusal(code: Refusal['code']): void {
    for (const observer of this.#observers) observer.refused?.(code)
  }

  /**
   * Records that branches have carried out the decision. A coordinator that does not lead ignores this; the sender
   * repeats it.
   *
   * @param from the sender, if it is a participant; then only its own branches count
   */
  ack(txid: Txid, branches: readonly BranchId[], from?: string): void {
    const leadership = this.#leadership
    if (leadership === undefined) return
    const ordered = this.#overrides.of(this.#ledger.settlements, txid, branches)
    if (ordered.length > 0) this.#completeOverrides(leadership, txid, ordered, from)
    leadership.ack(txid, branches, from)
    for (const observer of this.#observers) observer.acknowledged?.(txid, branches)
  }

  /**
   * Counts a participant's vote. A coordinator that does not lead ignores it; the next leader sends PREPARE again.
   *
   * @param from the sender, if it is a participant; then only a vote for its own branch counts
   */
  vote(txid: Txid, branch: BranchId, vote: Vote, evidence: string | undefined, from?: string): void {
    if (this.#leadership === undefined) return
    for (const observer of this.#observers) observer.voted?.(txid, branch, vote)
    this.#leadership.vote(txid, branch, vote, evidence, from)
  }

  /**
   * Reports that a participant will never return under its name. The leader stops waiting for its votes, and the
   * resolver looks for its prepared branches.
   */
  participantGone(name: string): void {
    this.#leadership?.participantGone(name)
    this.clientGone()
  }

  /** Reports that an application's connection closed, so it may have left prepared branches behind. */
  clientGone(): void {
    for (const observer of this.#observers) observer.clientGone?.()
  }

  /** The resolver or an operator has settled a prepared branch. */
  recovered(txid: Txid, branch: BranchId, resource: string, decision: Decision, by?: 'operator'): void {
    for (const observer of this.#observers) observer.recovered?.(txid, branch, resource, decision, by ?? 'resolver')
    if (this.awaited(txid)?.some((record) => record.branch === branch)) return
    // No request has named this branch, so only the txid shows when its work began.
    const inDoubtMs = Math.max(0, this.#parts.clock.wallMs() - txidTimeMs(txid))
    for (const observer of this.#observers) observer.ended?.(resource, inDoubtMs)
  }

  /** Adds an observer. Returns a function that removes it. */
  observe(observer: CoordinatorObserver): () => void {
    this.#observers.add(observer)
    return () => this.#observers.delete(observer)
  }

  get isLeading(): boolean {
    return this.#leadership !== undefined
  }

  /**
   * Whether a transaction may need a leader soon: it runs, waits for its decision, or not all of its branches know it.
   */
  get isBusy(): boolean {
    return this.running.isAny || this.#ledger.preparingCount + this.#ledger.decidedCount > 0
  }

  /**
   * What this node has applied. Outcomes are final; `preparing` and `unknown` may be out of date, so ask with
   * `inquire`.
   */
  knowledge(txid: Txid): Knowledge {
    return this.#ledger.answer(txid)
  }

  /**
   * Whether `txid` was begun against another log, as far as this node has applied its own (P9). False if a guard
   * explains it.
   */
  isForeign(txid: Txid): boolean {
    const ledger = this.#ledger
    return ledger.isForeign(txid) && !ledger.isGuarded(txid) && !ledger.isLost(txid)
  }

  /**
   * Whether the decision may be in another log, or in a lost part of this one. Then only an operator may end the
   * branches.
   */
  needsOperator(txid: Txid): boolean {
    const ledger = this.#ledger
    return ledger.isGuarded(txid) || ledger.isLost(txid) || ledger.isForeign(txid)
  }

  /** The branches of a decided transaction that have not acknowledged; undefined unless this coordinator leads. */
  awaited(txid: Txid): readonly BranchRecord[] | undefined {
    const leadership = this.#leadership
    return leadership === undefined ? undefined : (leadership.delivery.get(txid)?.branches ?? [])
  }

  /**
   * Decided transactions with branches that have not acknowledged, the oldest first; empty unless this coordinator
   * leads.
   */
  undelivered(): Iterable<UndeliveredDecision> {
    return this.#leadership?.delivery.list() ?? []
  }

  /** See `LeadingCoordinator.undecidedSinceMs`; undefined unless this coordinator leads. */
  get undecidedSinceMs(): number | undefined {
    return this.#leadership?.undecidedSinceMs
  }

  /** See `DecisionDelivery.overdue`; empty unless this coordinator leads. */
  overdue(knownMs: number, limit?: number): Iterable<OverdueBranch> {
    return this.#leadership?.delivery.overdue(knownMs, limit) ?? []
  }

  /** See `DecisionDelivery.whenAcknowledged`. A coordinator that does not lead calls `done` at once. */
  whenAcknowledged(txid: Txid, which: (record: BranchRecord) => boolean, limitMs: number, done: () => void): void {
    if (this.#leadership === undefined) done()
    else this.#leadership.delivery.whenAcknowledged(txid, which, limitMs, done)
  }

  /**
   * Records that a branch ended against the decision, or in an unknown way. It then counts as acknowledged, because the
   * coordinators can do nothing more for it. Operators see it until one acknowledges it.
   */
  heuristic(txid: Txid, branch: BranchId, found: 'committed' | 'aborted' | 'none'): void {
    const leadership = this.#leadership
    if (leadership === undefined) return
    this.#logger.error({ txid, branch, found }, 'a branch did not end as decided')
    // The finding must be in the log before `completed`. So must the result of an override.
    const [ordered] = this.#overrides.of(this.#ledger.settlements, txid, [branch])
    leadership.propose({ kind: ordered === undefined ? 'heuristic' : 'settled', txid, branch, found })
    leadership.ack(txid, [branch])
    for (const observer of this.#observers) observer.acknowledged?.(txid, [branch])
  }

  /** The finished transactions in pages, for `witnessed`: there may be a million. */
  get finishedPages(): readonly number[] {
    return this.#ledger.finishedPages
  }

  /** Branches of finished commits that must have a witness row in `database`. */
  witnessed(database: string, page: number): readonly WitnessedBranch[] {
    return this.#ledger.witnessed(database, page)
  }

  /**
   * The time, in ms since 1970, before which no transaction needs evidence from a database any more. It is the
   * watermark, or earlier if an older transaction is open or guarded.
   */
  evidenceBoundMs(): number {
    const { watermarkMs, guard } = this.#ledger
    const oldestMs = this.#leadership?.oldestTxidMs() ?? Number.POSITIVE_INFINITY
    return Math.min(watermarkMs, oldestMs, guard?.fromMs ?? Number.POSITIVE_INFINITY)
  }

  /** The span of txids that are not decided, because a part of the log is lost. Nearly always undefined. */
  get guard(): Guard | undefined {
    return this.#ledger.guard
  }

  /**
   * The span of txids that may have been committed although the log does not know them, after the guard was lifted.
   * Nearly always undefined.
   */
  get lost(): Guard | undefined {
    return this.#ledger.lost
  }

  /**
   * An operator has settled what a lost part of the log left in doubt. From now on evidence in databases may be
   * forgotten again. A transaction of that time that this log does not know is still never presumed aborted.
   * Calls `done` with whether the guard was lifted; only a leader can lift it.
   */
  liftGuard(reason: string, done: (lifted: boolean) => void): void {
    if (this.#ledger.guard === undefined) return done(true)
    if (this.isLeading) this.#logger.warn({ ...this.#ledger.guard, reason }, 'an operator lifts the guard')
    this.record({ kind: 'guard', beforeMs: 0, reason }, done)
  }

  /**
   * Appends an operator's record: an override, its result, an acknowledgement or the lifting of the guard. No decision
   * changes. Calls `done(true)` when the record is applied. Calls `done(false)` when this coordinator does not lead or
   * stops leading; then the record may be applied or not.
   */
  record(record: OperatorRecord, done: (recorded: boolean) => void): void {
    const leadership = this.#leadership
    if (leadership === undefined) return done(false)
    this.#logger.warn({ ...record }, 'recording an operator’s action')
    this.#operatorRecords.await(record, done)
    leadership.propose(record)
  }

  /** Overrides, oldest first: all that wait for an acknowledgement, and the latest of the others. */
  get settlements(): readonly Settlement[] {
    return unpackSettlements(this.#ledger.settlements)
  }

  /** The overrides that need an operator: not carried out, or against the decision. */
  get unacknowledged(): readonly Settlement[] {
    return unpackSettlements(this.#ledger.unacknowledged)
  }

  /** Lists transactions for operators, the open ones first, as far as this node has applied the log. */
  list(filter: ListFilter): TransactionView[] {
    return this.#ledger.list(filter).map(unpackView)
  }

  /** Returns one transaction for operators; undefined when it is unknown or forgotten. */
  transaction(txid: Txid): TransactionView | undefined {
    const view = this.#ledger.transaction(txid)
    return view && unpackView(view)
  }

  status(): CoordinatorStatus {
    const leadership = this.#leadership
    const ledger = this.#ledger
    return {
      clusterId: this.clusterId,
      leading: leadership !== undefined,
      term: leadership?.term,
      leader: this.#leader,
      draining: this.#draining,
      openCount: leadership?.openCount ?? 0,
      queuedCount: leadership?.queuedCount ?? 0,
      preparingCount: ledger.preparingCount,
      undeliveredCount: ledger.decidedCount,
      finishedCount: ledger.finishedCount,
      heuristicCount: ledger.heuristicCount,
      unacknowledgedCount: ledger.unacknowledged.length,
      committedCount: ledger.committedCount,
      abortedCount: ledger.abortedCount,
      watermarkMs: ledger.watermarkMs,
      guard: ledger.guard,
      logId: ledger.identity?.logId,
      log: this.#parts.log.status(),
    }
  }

  /** Sixteen hex digits, equal on all coordinators that applied the same records. */
  digest(): string {
    return this.#ledger.digest()
  }

  /**
   * Refuses new transactions from now on and resolves when the last open one has its decision (or the leadership ends).
   */
  async drain(): Promise<void> {
    this.#draining = true
    const leadership = this.#leadership
    if (leadership === undefined) return
    leadership.draining = true
    if (leadership.openCount === 0) return
    await new Promise<void>((resolve) => this.#idleWaiters.push(resolve))
  }

  /** Stops at once: refuses waiting callers (see Refusal) and closes the log. */
  async close(): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    this.#stepDown(undefined)
    await this.#parts.log.close()
  }

  /**
   * Records the result of pending overrides whose branches have now acknowledged. Such an override was not executed, or
   * its response was lost.
   */
  #completeOverrides(
    leadership: LeadingCoordinator,
    txid: Txid,
    ordered: readonly BranchId[],
    from: string | undefined,
  ): void {
    const { kind } = this.knowledge(txid)
    const isOpen = kind === 'unknown' || kind === 'preparing'
    const isFromSender = (branch: BranchId): boolean =>
      from === undefined ||
      (isOpen
        ? this.#ledger.ordered(txid, { branch, name: from }) !== undefined
        : this.awaited(txid)?.some((each) => each.branch === branch && each.participant === from) === true)
    for (const branch of ordered.filter(isFromSender)) {
      // Without a decision, only the override itself can have been carried out.
      const done = isOpen ? this.#ledger.ordered(txid, { branch })?.kind : kind
      leadership.propose({ kind: 'settled', txid, branch, found: done === 'committed' ? 'committed' : 'aborted' })
    }
  }

  #refuse(clusterId: ClusterId): Refusal | undefined {
    if (clusterId !== this.clusterId) {
      const message = `the request is for cluster ${clusterId} and this is ${this.clusterId}, so nothing was done; check the client’s coordinators`
      return refusal('WRONG_CLUSTER', undefined, message)
    }
    if (this.#closed) return refusal('SHUTTING_DOWN', this.#leader)
    return this.#leadership === undefined ? refusal('NOT_LEADER', this.#leader) : undefined
  }

  #apply(payload: Uint8Array): void {
    const effects = this.#effects
    for (const command of decodeCommands(payload)) {
      if (isArmed()) this.#hit(command, 'before-apply')
      this.#ledger.apply(command, effects)
      if (effects.length > 0) this.#carryOut(effects)
      if (isArmed()) this.#hit(command, 'applied')
      this.#operatorRecords.applied(command)
    }
    this.#leadership?.applied()
  }

  /** Only on the leader. Followers have crash points of their own for applied records (`raft.apply`). */
  #hit(command: LedgerCommand, moment: RecordMoment): void {
    if (this.#leadership !== undefined) hitRecord(command, moment)
  }

  /**
   * All state besides the ledger belongs to a leadership, which is created from the ledger. So the ledger may be
   * replaced on a follower, and only there: callers of a leader wait for effects that a snapshot would skip.
   */
  #restore(): StateRestore {
    assert(this.#leadership === undefined, 'a leader has applied everything, so it never begins to restore')
    const restore = this.#ledger.restore()
    return {
      add: (bytes) => restore.add(bytes),
      finish: () => {
        assert(this.#leadership === undefined, 'a node that is being restored does not lead')
        restore.finish()
        this.executions.restored()
        const { openCount, finishedCount, watermarkMs } = this.#ledger
        this.#logger.info({ openCount, finishedCount, watermarkMs }, 'the ledger was restored from a snapshot')
      },
    }
  }

  #carryOut(effects: LedgerEffect[]): void {
    this.executions.note(effects)
    // Only the leader carries out effects. A new leader recomputes them.
    for (const effect of effects) this.#leadership?.carryOut(effect)
    effects.length = 0
  }

  #lead(term: number): void {
    if (this.#closed) return
    this.#stepDown(undefined)
    const {
      log,
      clock,
      participants = noParticipants,
      schedule = queueMicrotask,
      randomFill = randomFillSync,
    } = this.#parts
    this.#time ??= new TrustedTime(clock, this.#ledger.newestMs)
    const leadership = new LeadingCoordinator({
      term,
      time: this.#time,
      log,
      ledger: this.#ledger,
      running: this.running,
      clock,
      prng: this.#prng,
      randomFill,
      logger: this.#logger,
      isWarm: this.#hasSeenLeader,
      options: this.#options,
      participants: withPoints(participants, PARTICIPANT_POINTS),
      schedule,
      answer: (reply, answer) => this.#answer(reply, answer),
      decided: (txid, outcome, durationMs) => this.#notifyDecided(txid, outcome, durationMs),
      ended: this.#parts.observers?.find(({ ended }) => ended)?.ended,
      notLeader: (leader) => this.#follow(leader),
      idle: () => this.#idle(),
    })
    this.#hasSeenLeader = true
    leadership.draining = this.#draining
    this.#leadership = withPoints(leadership, LEADER_POINTS)
    this.#leader = log.status().raft.leader
    this.#logger.info({ term }, 'leading: resuming open transactions')
    this.#leadership.begin()
    for (const observer of this.#observers) observer.leading?.(term)
  }

  #follow(leader: NodeId | undefined): void {
    this.#leader = leader
    this.#hasSeenLeader ||= leader !== undefined
    this.#stepDown(leader)
    for (const observer of this.#observers) observer.following?.(leader)
  }

  #stepDown(leader: NodeId | undefined): void {
    const leadership = this.#leadership
    if (leadership === undefined) return
    this.#leadership = undefined
    this.#logger.info({ term: leadership.term, leader }, 'no longer leading')
    leadership.end(leader)
    this.#operatorRecords.lost()
    this.#idle()
  }

  #idle(): void {
    for (const resolve of this.#idleWaiters.splice(0)) resolve()
  }

  #notifyDecided(txid: Txid, outcome: Outcome, durationMs: number | undefined): void {
    for (const observer of this.#observers) observer.decided?.(txid, outcome, durationMs)
  }

  /** Catches errors of a caller's callback, so that other callers get their answers and the state machine continues. */
  #answer<Answer extends Reply | ClaimReply>(reply: (answer: Answer) => void, answer: Answer): void {
    if (answer.kind === 'refused') this.noteRefusal(answer.code)
    try {
      reply(answer)
    } catch (error) {
      this.#logger.error({ err: error }, 'a reply callback threw an error')
    }
  }
}
