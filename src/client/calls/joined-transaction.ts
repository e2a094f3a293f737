import {
  type Clock,
  ConcordatError,
  hit,
  type Logger,
  logError,
  parseGid,
  slotOf,
  type Timer,
  type Txid,
  toError,
  warn,
} from '../../base/index.ts'
import {
  type AnyResource,
  ambientTransaction,
  calledWithin,
  detached,
  isRetryable,
  refuse,
} from '../../databases/sql/index.ts'
import {
  type CallReport,
  type CallTicket,
  type CoordinatorClient,
  ESCAPES_HEADER,
  formatCallReport,
  formatEscapes,
  parseCallReport,
  REPORT_HEADER,
  type ReportedBranch,
  type ReportedEscape,
} from '../../protocol/index.ts'
import { ActiveTransaction } from '../active-transaction.ts'
import { Ambient } from '../ambient.ts'
import type { Background } from '../background.ts'
import { type Branch, databasesIn, hasSession } from '../branches/branch.ts'
import { DatabaseBranch } from '../branches/database-branch.ts'
import type { SessionBranch } from '../branches/session-branch.ts'
import { StoreBranch } from '../branches/store-branch.ts'
import { escapesOf, logEscape } from '../commit/escapes.ts'
import {
  CoordinatorUnavailableError,
  TransactionAbortedError,
  TransactionEndedError,
  UnsupportedTransactionError,
} from '../errors.ts'
import type { Ending, Hooks } from '../hooks.ts'
import { type Unawaited, whatWasLeft } from '../not-awaited.ts'
import { mayRunAgain } from '../retryable.ts'
import type { Transaction } from '../transaction.ts'
import { endingOf } from './joined-hooks.ts'
import { type AnswerHeaders, headerIn } from './portable-report.ts'

/** What all joined calls of a process share. */
export interface JoinedService {
  /** For messages, and the participant of its branches unless the caller has a fleet. */
  readonly name: string
  readonly resources: readonly AnyResource<unknown>[]
  /** Signs the tickets of its own calls. */
  readonly secret: string
  readonly lockTimeoutMs: number
  readonly clock: Clock
  /** Returns a number from 0 to below 1. It names branches, so it must differ between processes. */
  readonly random: () => number
  readonly logger: Logger
  readonly background: Background
  readonly fleet?: Pick<CoordinatorClient, 'configuredDatabases' | 'inquire'> | undefined
  /** Called once, when the call needs no session any more. */
  readonly onEnd?: (call: JoinedTransaction) => void
}

/** A call whose handler has succeeded fails with an `objection`, or in its vote. */
type JoinedState =
  | { readonly kind: 'working' | 'voting' | 'joined' }
  | { readonly kind: 'failed'; readonly objection: Error | undefined; readonly isVote?: true }

const FORWARDED_TICKET =
  "A joined handler has forwarded the header concordat-tx, so another service's work could be missing from the commit. Call services that join with tx.fetch(), and remove the header for others."

/**
 * What one execution of a service's handler does in its caller's transaction. It is `working` while the handler runs, `voting` while its
 * branches prepare, and then `joined` or `failed`. Its report is its vote. Afterwards the branches live only in their databases, so any
 * process can end them.
 *
 * Invariants:
 * 1. P1: its branches have numbers that no other execution has, and only its own report names them. So a call whose report got lost, or that
 *    a proxy repeated, can't commit.
 * 2. P4: it rolls back its own branches only before it is `joined`.
 * 3. The answer is the last thing that the caller learns from this process. So it names the escapes that a later rollback would cause (P10).
 */
export class JoinedTransaction {
  readonly tx: Transaction
  readonly ticket: CallTicket
  readonly #deadline: Timer
  readonly #tx: ActiveTransaction
  readonly #ambient: Ambient
  readonly #service: JoinedService
  #state: JoinedState = { kind: 'working' }
  readonly #hangUp = new AbortController()
  #hooks: Hooks | undefined
  /** Resolves when the databases have voted, and have shown the escapes that the answer must name. */
  #answerable: Promise<unknown> = Promise.resolve()
  readonly #escapesOnAbort: ReportedEscape[] = []
  /** Whether another service has answered this call's ticket. Its work is unknown, and no report can cover it. */
  #isShared = false

  constructor(ticket: CallTicket, service: JoinedService) {
    const { clock, random, secret, lockTimeoutMs } = service
    const timeoutMs = Math.max(1, ticket.timeoutMs)
    // With jitter, so that of the calls in a deadlock one gives up first.
    const lockWaitMs = Math.ceil(lockTimeoutMs * (0.75 + random() / 2))
    this.#service = service
    this.ticket = ticket
    this.#tx = new ActiveTransaction({
      txid: ticket.txid,
      timeoutMs,
      signal: this.#hangUp.signal,
      clock,
      clusterId: () => ticket.cluster,
      secret,
      joined: { ticket, name: ticket.recovery && service.name, lockWaitMs, random },
    })
    this.tx = this.#tx
    this.#ambient = new Ambient(this.#tx)
    this.#deadline = clock.after(timeoutMs, () => {
      this.#tx.expire()
      this.seal(false)
    })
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

  /** Whether the answer must wait for a database. Otherwise `seal` and `headers` suffice. */
  get needsDatabase(): boolean {
    return this.branches.length > 0 || this.#tx.hasHooks || this.phase === 'voting'
  }

  /** Whether a stream is running. If its reader has just left, Knex closes it only in the next tick, for which `answer` waits. */
  get isStreaming(): boolean {
    return this.branches.some(({ session }) => session?.isOnlyStreaming === true)
  }

  /** Runs the handler. Its plain calls of databases are part of the transaction, as in `transaction()`. */
  call<T>(handler: () => T): T {
    return calledWithin(this.#ambient, handler)
  }

  /**
   * Refuses further work, because the handler has ended. Begins to prepare its work if the handler succeeded, awaited every call, and got a
   * report from each service that it called. Otherwise rolls it back.
   */
  seal(succeeded: boolean): void {
    if (this.phase !== 'working') return
    const { clock, logger } = this.#service
    const objection = succeeded ? this.#objection() : undefined
    const hasFailed = !succeeded || objection !== undefined
    this.#ambient.close()
    this.#ambient.release()
    this.#tx.end()
    clock.cancel(this.#deadline)
    if (hasFailed) this.#ambient.failedHooks = this.#tx.keepHooks()
    this.#hooks = this.#tx.takeHooks()
    for (const branch of this.branches) branch.onEscape((error) => logEscape(logger, this.txid, error))
    // The pools then serve other callers.
    if (hasFailed) detached(() => this.#fail({ kind: 'failed', objection }))
    else if (this.branches.length === 0 && this.#hooks === undefined) this.#join()
    else {
      this.#state = { kind: 'voting' }
      this.#answerable = detached(() => this.#vote())
    }
    for (const branch of this.#tx.branches.filter(hasSession)) branch.seal()
  }

  /** As `seal`. Never rejects. @returns the headers for the answer */
  async answer(succeeded: boolean): Promise<ReadonlyMap<string, string>> {
    if (succeeded && this.isStreaming) await new Promise<void>((resolve) => process.nextTick(resolve))
    this.seal(succeeded)
    for (let awaited: unknown; awaited !== this.#answerable; await awaited) awaited = this.#answerable
    return this.headers(succeeded)
  }

  /** As `answer`, for a framework that would respond to the error without a report. @throws `error`, unless work may have committed */
  async answerThrown(error: unknown): Promise<ReadonlyMap<string, string>> {
    const headers = await this.answer(false)
    if (!headers.has(ESCAPES_HEADER)) throw error
    const err = toError(error)
    logError(this.#service.logger, { txid: this.txid, err }, `the handler of a joined call failed: ${err.message}`)
    return headers
  }

  /** Takes the start of a request that carries this call's ticket. Outside the call's context, it may be the caller's own request. */
  noteRequest(ticket: string): void {
    if (ambientTransaction() !== this.#ambient || this.#tx.calls?.owns(ticket) === true) return
    // The caller learns only that the call has failed.
    warn(this.#service.logger, { txid: this.txid }, FORWARDED_TICKET)
    if (this.phase === 'working') refuse(FORWARDED_TICKET, this.#tx)
    else this.#isShared = true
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
    if (this.#isShared) warn(this.#service.logger, { txid: this.txid }, FORWARDED_TICKET)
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
    if (this.phase === 'working' || this.phase === 'voting') this.#hangUp.abort()
    this.seal(false)
  }

  /** Rolls the call back unless it has voted, because the process stops. */
  leave(): void {
    if (this.phase === 'working') this.#tx.abortOnClose()
    this.seal(false)
  }

  /** Fails the call if a statement of `branch` waits for a prepared branch of this transaction, which ends only after the call. */
  async failIfSelfBlocked({ session, resource }: DatabaseBranch): Promise<void> {
    const statement = session?.underWay
    const blockers = ((await session?.preparedBlockers?.()) ?? []).map(parseGid)
    const isOwn = blockers.length > 0 && blockers.every((each) => each?.txid === this.txid)
    if (!isOwn || this.phase !== 'working' || session?.underWay !== statement) return
    const isBelow = (number: number) =>
      this.#tx.branches.some((each) => 'reported' in each && each.reported.branch === number)
    // An earlier execution of this call, whose response was lost, is a stray. A new attempt does not meet it.
    const retryable = blockers.every(
      (each) => this.ticket.numbers.includes(slotOf(each!.branch)) && !isBelow(each!.branch),
    )
    const what = retryable
      ? `a repeated call waited in "${resource.name}" for a lock of its first execution`
      : `a call waited in "${resource.name}" for a lock that another call of the same transaction holds until it ends; change the same rows in one call only`
    const details = { txid: this.txid, reason: 'deadlock', participant: resource.name, retryable } as const
    session?.noteBlocked?.()
    this.#tx.interrupt(new TransactionAbortedError(what, details))
    this.seal(false)
  }

  async #vote(): Promise<void> {
    const refusal = await this.#prepare().catch(toError)
    const objection = refusal ?? this.#tx.abortCause
    if (objection !== undefined) return this.#fail({ kind: 'failed', objection, ...(refusal && { isVote: true }) })
    for (const branch of this.branches) if (branch.isInDoubt) this.#service.background.track(branch.handOver())
    hit('joining.prepare.voted', this.txid)
    this.#join()
  }

  /** @returns why a branch can't commit */
  async #prepare(): Promise<Error | undefined> {
    const ask = async ({ session, resource }: DatabaseBranch): Promise<void> => {
      if (await session?.escapesOnAbort?.())
        this.#escapesOnAbort.push({ gid: session!.gid, resource: resource.name, isOnAbort: true })
    }
    if (this.branches.some(mayRevealEscape)) await Promise.all(this.branches.map(ask))
    // Only a prepared branch can tell the hooks how the call has ended.
    const watched = this.#hooks && (this.branches[0] ?? (await this.#tx.openAfterEnd(this.#service.resources[0]!)))
    watched?.session?.leaveEvidence?.()
    if (this.ticket.recovery === undefined) await this.#assertRecoverable()
    hit('joining.prepare.before', this.txid)
    const votes = await Promise.all(this.branches.map((branch) => branch.prepare()))
    const refusal = votes.find((vote) => 'cause' in vote)?.cause
    if (refusal !== undefined || watched === undefined) return refusal
    const blind = this.branches.find(
      (each) => (each.isInDoubt || each === watched) && each.record.evidence === undefined,
    )
    return (
      blind && new UnsupportedTransactionError(`hooks in a joined call need witness rows in "${blind.resource.name}"`)
    )
  }

  /** P7: a branch that the coordinators can't end would keep its locks for ever. */
  async #assertRecoverable(): Promise<void> {
    const known = await this.#service.fleet?.configuredDatabases?.(this.#tx.remainingMs)
    if (known === undefined) return
    if ('kind' in known && known.retryable) throw new CoordinatorUnavailableError(known.message)
    if ('kind' in known)
      throw new UnsupportedTransactionError(
        `the coordinators must be upgraded first, or the service needs the role application (${known.message})`,
      )
    const name = this.branches.find(({ resource }) => !known.includes(resource.name))?.resource.name
    if (name !== undefined)
      throw new UnsupportedTransactionError(
        `the coordinators do not know the database "${name}"; add it to their resources`,
      )
  }

  #join(): void {
    const prepared = this.branches.filter(({ isInDoubt }) => isInDoubt)
    this.#state = { kind: 'joined' }
    this.#end()
    if (this.#hooks !== undefined) this.#runHooks(endingOf(this.txid, prepared, this.#service.background))
    this.#releaseStores()
  }

  /** P7: only its session can end a key-value branch that the decision does not list. The store ignores this rollback after a vote. */
  #releaseStores(): void {
    const stores = this.#tx.branches.filter((branch) => branch instanceof StoreBranch)
    const { fleet, background } = this.#service
    if (stores.length === 0 || fleet === undefined) return
    const { cluster: clusterId, txid } = this.ticket
    background.repeat({ txid, work: 'stores' }, async () => {
      // At the deadline the store rolls it back.
      if (this.#tx.remainingMs === 0) return true
      const reply = await fleet.inquire({ clusterId, txid, settle: false }, this.#tx.remainingMs)
      const isDecided = reply.kind === 'outcome' && ['committed', 'aborted'].includes(reply.outcome.kind)
      if (isDecided) await Promise.all(stores.map((store) => store.rollBackUnprepared()))
      return isDecided
    })
  }

  #fail(state: JoinedState & { kind: 'failed' }): void {
    const { logger, background } = this.#service
    this.#state = state
    if (state.objection !== undefined)
      logger.warn({ txid: this.txid, err: state.objection }, 'a joined call can not take part in its transaction')
    // The caller sends the abort to the stores and services that are reported.
    const branches = this.#tx.branches.filter(hasSession)
    const rollbacks = branches.map(rollBack)
    const revealing = rollbacks.filter((_, index) => mayRevealEscape(branches[index]!))
    this.#answerable = Promise.allSettled(revealing)
    this.#tx.calls?.escapes.rollBack()
    const ended = Promise.allSettled(rollbacks).then(() => this.#end())
    background.track(ended)
    this.#runHooks(ended.then(() => 'rolledBack'))
  }

  #end(): void {
    this.#tx.dispose()
    this.#service.onEnd?.(this)
  }

  #runHooks(found: Promise<Ending>): void {
    const { background, logger } = this.#service
    const run = (ending: Ending): unknown => {
      const escapes = ending === 'rolledBack' ? this.#escapes() : escapesOf(this.#tx)
      return this.#hooks?.run(escapes.length > 0 ? 'unknown' : ending, this.txid, logger)
    }
    background.track(found.then(run))
  }

  #objection(): Error | undefined {
    const { abortCause, calls, branches } = this.#tx
    if (abortCause !== undefined) return abortCause
    const { unawaited } = this.#ambient
    if (unawaited !== undefined) return notAwaited(unawaited)
    for (const branch of branches.filter(hasSession)) {
      const { kind, participant } = branch.record
      if (kind === 'local' && !this.#service.resources.some(({ name }) => name === participant)) {
        return new UnsupportedTransactionError(
          `"${participant}" is not among the resources that were given to joining()`,
        )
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
    const { txid, ticket, phase } = this
    const { calls, branches: all } = this.#tx
    // After a failure, the report names only the branches that this process does not roll back itself.
    const branches = all.flatMap((branch) => (phase === 'failed' && hasSession(branch) ? [] : this.#reported(branch)))
    const hasStrays = calls?.mayHaveStrays === true || this.#isShared
    const ending = phase === 'joined' && succeeded ? { state: 'joined' as const } : this.#whyNot()
    return { txid, call: ticket.call, service: this.#service.name, branches, hasStrays, ...ending }
  }

  /** A failure that is not the handler's own says whether a new attempt may succeed, whatever status the handler has chosen. */
  #whyNot(): Pick<CallReport, 'state' | 'why'> {
    const { objection, isVote } = this.#state.kind === 'failed' ? this.#state : {}
    const { abortCause, calls } = this.#tx
    if (isVote) return { state: mayRunAgain(objection) ? 'transientVote' : 'permanentVote', why: objection?.message }
    const below = calls?.stoppedBy
    if (below !== undefined) return { state: below.state, why: `its call to "${below.service}" failed: ${below.why}` }
    const reason = abortCause instanceof TransactionAbortedError ? abortCause.reason : undefined
    // A call below that has failed like this has given the handler its response.
    const isHandlers =
      reason === 'requested' || reason === 'cancelled' || (reason === 'callFailed' && !mayRunAgain(abortCause))
    const poison = this.branches.map(({ session }) => session?.poisonedBy).find(isRetryable)
    const stop = abortCause instanceof ConcordatError && !isHandlers ? abortCause : poison
    if (stop === undefined) return { state: 'failed', why: objection?.message }
    return {
      state: mayRunAgain(stop) ? 'transient' : 'permanent',
      why: stop instanceof TransactionAbortedError ? stop.what : stop.message,
    }
  }

  #reported(branch: Branch): ReportedBranch | [] {
    if ('reported' in branch) return branch.reported
    const { branch: number, kind, participant, evidence } = branch.record
    if (kind !== 'local') return { branch: number, kind, participant }
    const { isInDoubt, hasMessages, session, commitStage } = branch as DatabaseBranch
    if (!isInDoubt) return []
    const stage = hasMessages || session?.hasWritten !== false ? commitStage : 'locks'
    if (this.ticket.recovery === undefined) return { branch: number, kind: stage, participant, evidence }
    return { branch: number, kind: stage, participant: this.#service.name }
  }
}

function mayRevealEscape(branch: SessionBranch): branch is DatabaseBranch {
  return branch instanceof DatabaseBranch && branch.session?.escapesOnAbort !== undefined
}

/** What stays prepared after one attempt is a stray, which the caller's recovery rolls back. */
async function rollBack(branch: SessionBranch): Promise<void> {
  if (branch instanceof DatabaseBranch && branch.isInDoubt) {
    if ((await branch.finish('abort')).kind !== 'done') await branch.handOver()
    return
  }
  await branch.rollBackUnprepared()
  if (mayRevealEscape(branch)) await branch.examineRollback()
}

function notAwaited(unawaited: Unawaited): Error {
  return new Error(
    `${whatWasLeft(unawaited)} when the answer was sent; await everything that belongs to the transaction`,
  )
}
