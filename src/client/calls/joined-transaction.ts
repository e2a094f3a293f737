import { type BranchId, logError, makeGid, type Timer, type Txid, toError, warn } from '../../base/index.ts'
import {
  type AnyResource,
  ambientTransaction,
  calledWithin,
  detached,
  isRetryable,
  refuse,
} from '../../databases/sql/index.ts'
import type { BranchRecord, CastVote, CoordinatorClient, Decision } from '../../protocol/index.ts'
import {
  type CallReport,
  type CallTicket,
  ESCAPED_VOTE,
  ESCAPES_HEADER,
  formatCallReport,
  formatEscapes,
  parseCallReport,
  REPORT_HEADER,
  type ReportedBranch,
  type ReportedEscape,
  voteToAbort,
} from '../../protocol/index.ts'
import { ActiveTransaction } from '../active-transaction.ts'
import { Ambient } from '../ambient.ts'
import { databasesIn, hasSession } from '../branches/branch.ts'
import { DatabaseBranch } from '../branches/database-branch.ts'
import type { SessionBranch, WorkingBranch } from '../branches/session-branch.ts'
import { escapesOf, logEscape } from '../commit/escapes.ts'
import { TooManyBranchesError, TransactionEndedError } from '../errors.ts'
import { type Unawaited, whatWasLeft } from '../not-awaited.ts'
import type { Transaction } from '../transaction.ts'
import { emptySession, JoinedHooks } from './joined-hooks.ts'
import type { JoinedResource, JoinedWork } from './joined-work.ts'
import { type AnswerHeaders, headerIn } from './portable-report.ts'

export interface JoinedParts {
  readonly ticket: CallTicket
  readonly work: JoinedWork
  /** Returns the database of this name; undefined when this process can't join in it. */
  readonly resource: (name: string) => JoinedResource | undefined
  /** How long after the transaction's deadline a coordinator may still send PREPARE, in ms. */
  readonly slackMs: number
  /** For hooks: the database under whose name a call without a branch receives PREPARE, and where to ask for the outcome. */
  readonly home?: JoinedHome | undefined
}

export interface JoinedHome {
  readonly resource: AnyResource<unknown>
  readonly coordinators: Pick<CoordinatorClient, 'inquire'>
}

/** Only `seal` changes it, and only once. A call whose handler has succeeded fails with an `objection`. */
type JoinedState =
  { readonly kind: 'working' | 'joined' } | { readonly kind: 'failed'; readonly objection: Error | undefined }

/** How long, in ms, to keep a decided branch that its database can't end yet. */
const KEEP_MS = 60_000

const FORWARDED_TICKET =
  "A joined handler has forwarded the header concordat-tx, so another service's work could be missing from the commit. Call services that join with tx.fetch(), and remove the header for others."

const LEFT_OUT =
  'a transaction may have committed without a call that had succeeded here and is now rolled back; check for a lost response, a dead caller, or a ticket that was sent more than once'

/**
 * What one service handler does in its caller's transaction. It is `working` while the handler runs, then `joined` (reported to the
 * caller, waiting for PREPARE and the decision) or `failed`.
 *
 * Invariants:
 * 1. A branch is prepared only when a coordinator sends PREPARE, and coordinators do so only for branches that the commit request names.
 *    So a call whose report got lost, or that a proxy repeated, is never prepared and can't commit.
 * 2. An unprepared branch is rolled back when the handler fails, when the transaction was decided without the branch, and at the deadline. It
 *    gave no vote, so it promised nothing (P4).
 * 3. The answer is the last thing that the caller learns from this process. So it names the escapes that a later rollback would cause (P10).
 */
export class JoinedTransaction {
  /** Always true, because the caller may be waiting in another service. */
  readonly mayWaitElsewhere = true
  readonly tx: Transaction
  readonly ticket: CallTicket
  /** Rolls back the branches that are not prepared by then. */
  readonly #deadline: Timer
  readonly #tx: ActiveTransaction
  readonly #ambient: Ambient
  readonly #parts: JoinedParts
  readonly #votes = new Map<BranchId, Promise<CastVote>>()
  readonly #decisions = new Map<BranchId, Decision>()
  #decidedMs = Number.POSITIVE_INFINITY
  #state: JoinedState = { kind: 'working' }
  readonly #hangUp = new AbortController()
  /** Running rollbacks. */
  #rollbacks = 0
  #hooks: JoinedHooks | undefined
  /** Resolves when the databases have shown the escapes that the answer must name. */
  #revealing: Promise<unknown> = Promise.resolve()
  readonly #escapesOnAbort: ReportedEscape[] = []
  /** Whether another service has answered this call's ticket. Its work is unknown, and no report can cover it. */
  #isShared = false

  constructor(parts: JoinedParts) {
    const { ticket, work, slackMs } = parts
    const { clock } = work
    const timeoutMs = Math.max(1, ticket.timeoutMs)
    this.#parts = parts
    this.ticket = ticket
    this.#tx = new ActiveTransaction({
      txid: ticket.txid,
      timeoutMs,
      signal: this.#hangUp.signal,
      clock,
      clusterId: () => ticket.cluster,
      numbers: ticket.numbers,
    })
    this.tx = this.#tx
    this.#ambient = new Ambient(this.#tx)
    this.#deadline = clock.after(timeoutMs + slackMs, () => this.expire())
  }

  get txid(): Txid {
    return this.ticket.txid
  }

  get phase(): JoinedState['kind'] {
    return this.#state.kind
  }

  /** Why the call has failed although its handler succeeded. */
  get failure(): Error {
    const objection = this.#state.kind === 'failed' ? this.#state.objection : undefined
    return objection ?? this.#tx.abortCause ?? new TransactionEndedError(this.txid)
  }

  /** The branches in databases of this process. */
  get branches(): readonly DatabaseBranch[] {
    return databasesIn(this.#tx.branches)
  }

  /** Whether the call has failed, so no caller waits for the results of its running statements. */
  get isDying(): boolean {
    return this.phase === 'failed' || this.#tx.isDying
  }

  get hasEscaped(): boolean {
    return escapesOf(this.#tx).length > 0
  }

  /** Whether the answer must wait for a database, which may reveal an escape. Otherwise `seal` and `headers` suffice. */
  get mayRevealEscape(): boolean {
    return this.branches.some(mayRevealEscape)
  }

  /** Whether a stream is running. If its reader has just left, Knex closes it only in the next tick, for which `answer` waits. */
  get isStreaming(): boolean {
    return this.branches.some(({ session }) => session?.isOnlyStreaming === true)
  }

  /** The branches in which statements may run, for the detection of deadlocks. */
  working(): Generator<WorkingBranch> {
    return this.#tx.working()
  }

  /** Whether this process can forget the call. The coordinators' resolver ends branches that could not end here. */
  isSpent(nowMs: number): boolean {
    if (this.phase === 'working' || this.#rollbacks > 0) return false
    if (nowMs - this.#decidedMs > KEEP_MS) return true
    return this.#hooks?.isPending !== true && this.branches.every(({ phase }) => phase === 'ended')
  }

  /**
   * Whether no other call may use this number of the ticket. The caller gives the unused ones to later calls, even if this
   * call has failed: a balancer may have repeated it at another replica. An equal ticket does not prove a repetition,
   * because each joined call counts its own calls from 0.
   */
  withholds(number: BranchId): boolean {
    return this.phase === 'working' || this.#tx.branches.some(({ record }) => record.branch === number)
  }

  /** Runs the handler. Its plain calls of databases are part of the transaction, as in `transaction()`. */
  call<T>(handler: () => T): T {
    return calledWithin(this.#ambient, handler)
  }

  /**
   * Refuses further work, because the handler has ended. Rolls its work back unless the handler succeeded, awaited every call, and got a
   * report from each service that it called.
   */
  seal(succeeded: boolean): void {
    if (this.phase !== 'working') return
    const objection = succeeded ? (this.#objection() ?? this.#ensureBranchForHooks()) : undefined
    this.#ambient.close()
    this.#ambient.release()
    this.#tx.end()
    this.#tx.dispose()
    this.#state = succeeded && objection === undefined ? { kind: 'joined' } : { kind: 'failed', objection }
    this.#takeHooks()
    const { txid, work } = { txid: this.txid, work: this.#parts.work }
    if (objection !== undefined)
      work.logger.warn({ txid, err: objection }, 'a joined call can not take part in its transaction')
    for (const branch of this.branches) branch.onEscape((error) => logEscape(work.logger, txid, error))
    // The pools then serve other callers.
    if (this.#state.kind === 'failed') detached(() => this.#rollBack())
    else detached(() => this.#sealBranches())
  }

  /** As `seal`. Never rejects. @returns the headers for the answer */
  async answer(succeeded: boolean): Promise<ReadonlyMap<string, string>> {
    if (succeeded && this.isStreaming) await new Promise<void>((resolve) => process.nextTick(resolve))
    this.seal(succeeded)
    for (let awaited: unknown; awaited !== this.#revealing; await awaited) awaited = this.#revealing
    return this.headers(succeeded)
  }

  /** As `answer`, for a framework that would respond to the error without a report. @throws `error`, unless work may have committed */
  async answerThrown(error: unknown): Promise<ReadonlyMap<string, string>> {
    const headers = await this.answer(false)
    if (!headers.has(ESCAPES_HEADER)) throw error
    const err = toError(error)
    logError(this.#parts.work.logger, { txid: this.txid, err }, `the handler of a joined call failed: ${err.message}`)
    return headers
  }

  /** Takes the start of a request that carries this call's ticket. Outside the call's context, it may be the caller's own request. */
  noteRequest(ticket: string): void {
    if (ambientTransaction() !== this.#ambient || this.#tx.calls?.owns(ticket) === true) return
    // The caller learns only that the call has failed.
    warn(this.#parts.work.logger, { txid: this.txid }, FORWARDED_TICKET)
    if (this.phase === 'working') refuse(FORWARDED_TICKET, this)
    else this.giveUp('its handler forwarded the ticket after the response')
  }

  /**
   * Takes another service's response, which shows a forwarded ticket even if `noteRequest` has missed the request.
   *
   * @param sent the ticket of the request, if that is known
   */
  noteResponse(headers: AnswerHeaders, sent = headerIn(headers, REPORT_HEADER)): void {
    const report = parseCallReport(headerIn(headers, REPORT_HEADER) ?? '')
    if (report?.txid === this.txid && report.call === this.ticket.call)
      this.#isShared ||= this.#tx.calls?.owns(sent) !== true
  }

  /** @param succeeded a framework may still turn the response of a sealed call into a failure */
  headers(succeeded: boolean): ReadonlyMap<string, string> {
    if (this.#isShared) warn(this.#parts.work.logger, { txid: this.txid }, FORWARDED_TICKET)
    const headers = new Map([[REPORT_HEADER, formatCallReport(this.#report(succeeded && !this.#isShared))]])
    const hasUnreportedCall = this.#tx.calls?.hasUnreportedCall === true || this.#isShared
    const escapes = this.#escapes()
    if (escapes.length === 0 && !hasUnreportedCall) return headers
    return headers.set(ESCAPES_HEADER, formatEscapes(escapes, hasUnreportedCall ? this.txid : undefined))
  }

  /**
   * Rolls back the call, because the caller closed the connection before the answer and will get no report. Also ends the handler's own
   * calls.
   */
  hungUp(): void {
    if (this.phase !== 'working') return
    this.#hangUp.abort()
    this.seal(false)
  }

  /** Prepares a branch and returns its vote. A repeated PREPARE gets the same vote. */
  vote(branch: BranchId): Promise<CastVote> {
    const known = this.#votes.get(branch)
    if (known !== undefined) return known
    const found = this.#find(branch)
    const canPrepare = this.phase === 'joined' && found?.phase === 'open'
    const vote = canPrepare ? this.#castVote(found) : this.#voteToAbort(this.phase === 'joined')
    this.#votes.set(branch, vote)
    return vote
  }

  /** Whether a branch waits for PREPARE or for the decision, so this process must ask the coordinators about it. */
  waitsFor(branch: BranchId): 'joined' | 'voted' | undefined {
    const phase = this.phase === 'joined' && !this.#decisions.has(branch) ? this.#find(branch)?.phase : undefined
    if (phase === 'open') return 'joined'
    return phase === 'prepared' || phase === 'unknown' ? 'voted' : undefined
  }

  /** Ends a branch as decided and sends the ACK. If the database does not allow it yet, it retries in the background. */
  async decide(branch: BranchId, decision: Decision, isForgotten = false): Promise<void> {
    const found = this.#find(branch)
    if (found === undefined || this.phase === 'working') return
    await this.#votes.get(branch)
    if (found.phase === 'open') {
      // To a participant without a vote, the coordinators present a finished commit as forgotten.
      if (this.phase === 'joined' && (decision === 'commit' || isForgotten))
        warn(this.#parts.work.logger, { txid: this.txid }, LEFT_OUT)
      this.giveUp(`the transaction was decided (${decision}) without its vote`)
    }
    const resource = this.#parts.resource(found.resource.name)
    if (found.phase !== 'ended' && !found.isHolding) {
      this.#decisions.set(branch, decision)
      this.#decidedMs = this.#parts.work.clock.monotonicMs()
      // `finish` sends the ACK.
      await resource?.finisher.finish({ txid: this.txid, branches: [found] }, decision)
      // A forgotten transaction may have committed, if the resolver ended this branch.
      this.#hooks?.ended([branch], isForgotten ? 'unknown' : decision === 'commit' ? 'committed' : 'rolledBack')
    } else if (decision === 'abort' || this.#decisions.get(branch) === 'commit') {
      // A repeated decision. A branch that ended without a vote did not commit, so it must not acknowledge a commit.
      resource?.ack(this.txid, [branch])
    }
  }

  /** Marks the call abort-only while its handler runs. */
  abortWith(why: Error): void {
    this.#tx.abortWith(why)
  }

  /** Lets the call leave memory before its deadline, unless a branch may still need that. */
  dispose(): void {
    this.#hooks?.abandon()
    if (this.branches.every(({ phase }) => phase !== 'open')) this.#parts.work.clock.cancel(this.#deadline)
  }

  /** Called at the deadline: rolls back branches that are not prepared. */
  expire(): void {
    if (this.phase === 'working') return this.seal(false)
    // A caller may die after a commit in one phase, before the coordinators learn of it.
    if (this.phase === 'joined' && this.branches.some(({ phase }) => phase === 'open'))
      warn(this.#parts.work.logger, { txid: this.txid }, LEFT_OUT)
    this.giveUp('its time is over')
    this.#endHolding(undefined)
  }

  /** Rolls back branches that are not prepared, because no coordinator will send PREPARE any more. */
  giveUp(why: string): void {
    const unprepared = this.branches.filter(({ phase }) => phase === 'open')
    if (unprepared.length === 0) return
    const { logger } = this.#parts.work
    logger.warn(
      { txid: this.txid, branches: unprepared.map(({ branchId }) => branchId), why },
      'no coordinator sent PREPARE for a joined call, so it is rolled back',
    )
    this.#rollBack()
  }

  /** Rolls back what is not prepared, because the process stops. The coordinators' resolver ends the prepared branches. */
  leave(): void {
    if (this.phase === 'working') {
      this.#tx.abortOnClose()
      this.seal(false)
    }
    this.giveUp('this process closes')
    for (const branch of this.branches) this.#parts.resource(branch.resource.name)?.finisher.handOver([branch])
  }

  /** Gives a call with hooks a branch if it has none: see `JoinedHooks`. @returns an error if that is impossible */
  #ensureBranchForHooks(): Error | undefined {
    const { home } = this.#parts
    if (!this.#tx.hasHooks || this.branches.length > 0 || home === undefined) return undefined
    const number = this.#tx.takeBranchNumber()
    if (number === undefined) {
      return new TooManyBranchesError(
        'a joined call with afterCommit() or afterRollback() needs a branch of its own; let its caller reserve one more with { branches }',
      )
    }
    const session = emptySession(makeGid(this.ticket.cluster, this.txid, number))
    this.#tx.branches.push(new DatabaseBranch(number, home.resource, Promise.resolve(session)))
    return undefined
  }

  #sealBranches(): void {
    const ask = async ({ session, resource }: DatabaseBranch): Promise<void> => {
      if (await session?.escapesOnAbort?.())
        this.#escapesOnAbort.push({ gid: session!.gid, resource: resource.name, isOnAbort: true })
    }
    if (this.mayRevealEscape) this.#revealing = Promise.all(this.branches.map(ask))
    for (const branch of this.#tx.branches.filter(hasSession)) branch.seal()
  }

  #takeHooks(): void {
    if (this.phase === 'failed') this.#ambient.failedHooks = this.#tx.keepHooks()
    const hooks = this.#tx.takeHooks()
    if (hooks === undefined && !this.branches.some((branch) => this.#mayHold(branch))) return
    const { ticket, work, home } = this.#parts
    const endHolding = (decision: Decision | undefined): void => this.#endHolding(decision)
    const branches = this.branches.map(({ branchId }) => branchId)
    const hasEscaped = (isRolledBack: boolean): boolean => (isRolledBack ? this.#escapes().length > 0 : this.hasEscaped)
    this.#hooks = new JoinedHooks({
      hooks,
      endHolding,
      ticket,
      work,
      branches,
      coordinators: home?.coordinators,
      hasEscaped,
    })
  }

  /** A branch that only read stays open until the outcome is known, because it may have sent a notification. */
  #mayHold(branch: DatabaseBranch): boolean {
    return this.phase === 'joined' && branch.seemsReader
  }

  #endHolding(decision: Decision | undefined): void {
    const { work, resource } = this.#parts
    for (const branch of this.branches.filter(({ isHolding }) => isHolding)) {
      const { finisher } = resource(branch.resource.name)!
      work.background.track(finisher.endHolding({ txid: this.txid, branches: [branch] }, decision))
    }
  }

  #objection(): Error | undefined {
    const { abortCause, calls, branches } = this.#tx
    if (abortCause !== undefined) return abortCause
    const { unawaited } = this.#ambient
    if (unawaited !== undefined) return notAwaited(unawaited)
    for (const branch of branches.filter(hasSession)) {
      const { kind, participant } = branch.record
      if (kind === 'local' && this.#parts.resource(participant) === undefined) {
        return new Error(`"${participant}" is not among the resources that were given to joining()`)
      }
      const objection = branch.objection()
      if (objection !== undefined)
        return objection === 'running' ? notAwaited({ kind: 'running', participant }) : objection
    }
    return calls?.unreported() ?? this.#tx.objection
  }

  /** All that a rollback of this call leaves, here and in the services that it called. */
  #escapes(): readonly ReportedEscape[] {
    const actual = escapesOf(this.#tx).map(({ gid, resource = '' }) => ({ gid, resource, isOnAbort: false }))
    return [...this.#escapesOnAbort, ...(this.#tx.calls?.escapes.onAbort ?? []), ...actual]
  }

  #report(succeeded: boolean): CallReport {
    const { txid, ticket } = this
    const isFailed = this.phase === 'failed'
    // After a failed call, the report names only the branches that this process can't roll back itself.
    const branches = this.#tx.branches.filter((branch) => !isFailed || !hasSession(branch))
    const state = isFailed || !succeeded ? 'failed' : 'joined'
    return { txid, call: ticket.call, state, branches: branches.map(({ record }) => this.#reported(record)) }
  }

  #reported({ branch, kind, participant }: BranchRecord): ReportedBranch {
    if (kind !== 'local') return { branch, kind, participant }
    return { branch, kind: 'service', participant: this.#parts.resource(participant)?.participant ?? '' }
  }

  async #castVote(branch: DatabaseBranch): Promise<CastVote> {
    if (branch.isBusy) {
      this.#rollBack()
      return voteToAbort(false)
    }
    if (this.#mayHold(branch)) await branch.hold()
    if (branch.phase === 'open') return this.#prepare(branch)
    // It was rolled back meanwhile.
    if (!branch.isHolding) return this.#voteToAbort(true)
    this.#hooks?.ended([branch.branchId], 'readOnly')
    return { vote: 'readOnly', evidence: undefined }
  }

  async #prepare(branch: DatabaseBranch): Promise<CastVote> {
    const result = await branch.prepare()
    const { name } = branch.resource
    if (result.kind === 'abort' || result.kind === 'unknown') {
      this.#parts.work.logger.warn(
        { txid: this.txid, resource: name, err: result.cause },
        'a joined branch can not commit',
      )
    }
    if (branch.phase === 'ended')
      this.#hooks?.ended([branch.branchId], result.kind === 'readOnly' ? 'readOnly' : 'rolledBack')
    if (result.kind === 'abort' || result.kind === 'unknown') return this.#voteToAbort(isRetryable(result.cause))
    return { vote: result.kind, evidence: branch.record.evidence }
  }

  /** A new attempt would repeat work that has escaped, which a running rollback may still reveal. */
  async #voteToAbort(isTransient: boolean): Promise<CastVote> {
    await this.#revealing
    return this.hasEscaped ? ESCAPED_VOTE : voteToAbort(isTransient)
  }

  /** Rolls back all branches that are not prepared. */
  #rollBack(): void {
    this.#rollbacks += 1
    const unprepared = this.branches.filter(({ phase }) => phase === 'open').map(({ branchId }) => branchId)
    // The coordinators send the abort to key-value stores that were reported. A store that has voted ignores this process.
    const branches = this.#tx.branches.filter(hasSession)
    const rollbacks = branches.map(rollBackUnprepared)
    const revealing = rollbacks.filter((_, index) => mayRevealEscape(branches[index]!))
    this.#revealing = Promise.allSettled([this.#revealing, ...revealing])
    this.#tx.calls?.escapes.rollBack()
    this.#parts.work.background.track(
      Promise.all(rollbacks).finally(() => {
        this.#rollbacks -= 1
        this.#hooks?.ended(unprepared, 'rolledBack')
      }),
    )
  }

  #find(branch: BranchId): DatabaseBranch | undefined {
    return this.branches.find(({ branchId }) => branchId === branch)
  }
}

function mayRevealEscape(branch: SessionBranch): branch is DatabaseBranch {
  return branch instanceof DatabaseBranch && branch.session?.escapesOnAbort !== undefined
}

async function rollBackUnprepared(branch: SessionBranch): Promise<void> {
  // A prepared branch may still commit.
  const mayEscape = mayRevealEscape(branch) && branch.phase === 'open'
  await branch.rollBackUnprepared()
  if (mayEscape) await branch.examineRollback()
}

function notAwaited(unawaited: Unawaited): Error {
  return new Error(
    `${whatWasLeft(unawaited)} when the answer was sent; await everything that belongs to the transaction`,
  )
}
