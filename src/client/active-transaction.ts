import {
  assert,
  BRANCHES_MAX,
  type BranchId,
  type Clock,
  type ClusterId,
  ConcordatError,
  startTimeout,
  type Timer,
  type Txid,
  toError,
  whenAll,
} from '../base/index.ts'
import type { KeyValueBranch, KeyValueStore } from '../databases/kv/index.ts'
import {
  type AnyResource,
  type BranchSession,
  Cancellation,
  detached,
  type IsolationLevel,
  LazyBeginOptions,
  type RawUse,
} from '../databases/sql/index.ts'
import type { DeadlockVictim, ReportedBranch } from '../protocol/index.ts'
import { type Branch, databasesIn, hasSession, joinedBranch } from './branches/branch.ts'
import { DatabaseBranch } from './branches/database-branch.ts'
import { type EnlistedBranch, isBranchOf, openBranch, type Participant } from './branches/open-branch.ts'
import type { ServiceBranch } from './branches/service-branch.ts'
import type { WorkingBranch } from './branches/session-branch.ts'
import type { AnswerHeaders } from './calls/answer-headers.ts'
import { BranchNumbers } from './calls/branch-numbers.ts'
import { type CallOptions, OutgoingCalls } from './calls/outgoing-calls.ts'
import type { Service } from './calls/service.ts'
import { refusedAbort } from './commit/abort-errors.ts'
import { noteRawUse } from './direct-pool-calls.ts'
import {
  needsCoordinators,
  TooManyBranchesError,
  TransactionAbortedError,
  type TransactionAbortReason,
  TransactionEndedError,
} from './errors.ts'
import type { Issuer } from './issuer.ts'
import type { Unawaited } from './not-awaited.ts'
import type { Transaction, TransactionOptions } from './transaction.ts'

export interface TransactionParts {
  readonly txid: Txid
  /** Claims the txid in the coordinators' log. Undefined if that is not needed, or was done by the caller of a joined service. */
  readonly issuer?: Issuer | undefined
  readonly timeoutMs: number
  /** The `signal` option of the caller. */
  readonly signal: AbortSignal | undefined
  readonly isolation?: TransactionOptions['isolation']
  readonly clock: Clock
  /** Returns the cluster's id, or asks the coordinators for it. */
  readonly clusterId: (timeoutMs: number, cancellation: Cancellation) => ClusterId | Promise<ClusterId>
  /** The name of the deciding database; undefined if coordinators decide. */
  readonly decideIn?: string | undefined
  /** The branch numbers that this process may use. Default: all. */
  readonly numbers?: readonly BranchId[]
}

/**
 * A transaction, from the start of its callback to the request for its decision.
 *
 * 1. A transaction with an abort cause never commits, and the first cause stays. If the callback sees the cause itself (a failed
 *    enlistment, `abort()`), it runs to its end. After a cause from outside (deadline, signal, deadlock, `close()`), `transaction()`
 *    throws at once.
 * 2. After `end()` the transaction takes no more branches.
 * 3. After `startDecision()` the client must not abort the transaction: the coordinators, or its only database, may have committed it.
 * 4. P9: no branch is prepared, and no service gets a ticket, before the log has confirmed the claim of the txid. Otherwise that log
 *    could not end the branch after a crash of this process.
 */
export class ActiveTransaction implements Transaction {
  readonly txid: Txid
  readonly dueMs: number
  readonly branches: Branch[] = []
  /** Those of `branches` that `enlist()` opened. */
  readonly enlisted: EnlistedBranch[] = []
  readonly cancellation = new Cancellation()
  readonly #numbers: BranchNumbers
  #calls: OutgoingCalls | undefined
  readonly #parts: TransactionParts
  #deadline: Timer
  /** Rejects what `unlessAborted` returned last. */
  #stopWaiting: (error: Error) => void = () => {}
  #abortCause: Error | undefined
  #ended = false
  #deciding = false
  readonly #committed: (() => void)[] = []
  /** See `beforePrepare` in commit-order.ts. */
  readonly prepareHooks: (() => Promise<void>)[] = []
  #dying = false

  constructor(parts: TransactionParts) {
    this.#parts = parts
    this.txid = parts.txid
    this.#numbers = new BranchNumbers(parts.numbers)
    this.dueMs = parts.clock.monotonicMs() + parts.timeoutMs
    this.#deadline = startTimeout(parts.clock, parts.timeoutMs, () => this.expire())
    parts.signal?.addEventListener('abort', this.#cancelled, { once: true })
    if (parts.signal?.aborted === true) this.#cancelled()
  }

  get signal(): AbortSignal {
    return this.cancellation.signal
  }

  /** Whether it is the part of a service in its caller's transaction. */
  get isJoined(): boolean {
    return this.#parts.numbers !== undefined
  }

  /** Why the transaction can only abort; undefined while it may commit. */
  get abortCause(): Error | undefined {
    return this.#abortCause
  }

  /** Milliseconds until the transaction's deadline, at least 0. */
  get remainingMs(): number {
    return Math.max(0, this.dueMs - this.#parts.clock.monotonicMs())
  }

  get ageMs(): number {
    return this.#parts.clock.monotonicMs() - this.dueMs + this.#parts.timeoutMs
  }

  enlist(service: Service): Promise<ServiceBranch>
  enlist(store: KeyValueStore): Promise<KeyValueBranch>
  enlist<Session>(resource: AnyResource<Session>): Promise<Session>
  enlist<Session>(participant: Participant<Session>): Promise<Session | ServiceBranch | KeyValueBranch> {
    const branch = this.#branchOf(participant)
    if (branch instanceof Error) return refusedQuietly(branch)
    if (!(branch instanceof DatabaseBranch)) return branch.opening
    // The branch belongs to this resource, so it has the resource's session type.
    return branch.client as Promise<Session>
  }

  /** As `enlist`, but returns the branch instead of its client. */
  branchIn(resource: AnyResource<unknown>): Promise<BranchSession<unknown>> {
    const branch = this.#branchOf(resource)
    return branch instanceof Error ? refusedQuietly(branch) : (branch as DatabaseBranch).opened
  }

  /** Whether the caller asked for `serializable` for the whole transaction, and not for named databases. */
  get asksSerializable(): boolean {
    return this.#parts.isolation === 'serializable'
  }

  /** The isolation level that the caller set for this database. */
  isolationOf(resource: string): IsolationLevel | undefined {
    const { isolation } = this.#parts
    return typeof isolation === 'object' ? isolation[resource] : isolation
  }

  fetch(input: string | URL | Request, init?: RequestInit, options?: CallOptions): Promise<Response> {
    return this.#calling().fetch(input, init, options)
  }

  headers(options?: CallOptions): Promise<Record<string, string>> {
    return this.#calling().headers(options)
  }

  joined(answer: AnswerHeaders): void {
    this.#calling().joined(answer)
  }

  abort(cause?: unknown): never {
    const error = this.#abortedError('requested', 'the application asked for it', false, cause)
    this.abortWith(error)
    throw this.#abortCause ?? error
  }

  /** The calls to services that join the transaction; undefined when there were none. */
  get calls(): OutgoingCalls | undefined {
    return this.#calls
  }

  /** Whether the transaction takes new branches. */
  get isOpen(): boolean {
    return !this.#ended && this.#abortCause === undefined
  }

  /** Adds the branches that a called service reported. */
  accept(branches: readonly ReportedBranch[]): void {
    this.branches.push(...branches.map(joinedBranch))
  }

  /** The id of the cluster that decides the transaction. */
  cluster(): ClusterId | Promise<ClusterId> {
    // Ends before the deadline, because the error "no coordinator answers" tells the caller more than "deadline exceeded".
    return this.#parts.clusterId(this.remainingMs * 0.9, this.cancellation)
  }

  get decideIn(): string | undefined {
    return this.#parts.decideIn
  }

  /**
   * The same for a branch in a database. The claim needs a session of the deciding database, and the branches there must not take the
   * last one first. If the claim fails, a transaction in that database alone can still commit.
   */
  databaseCluster(resource: string): ClusterId | Promise<ClusterId> {
    if (resource !== this.decideIn || this.isClaimed) return this.cluster()
    return this.#claim(this.remainingMs).then(
      () => this.cluster(),
      () => this.cluster(),
    )
  }

  /** Opens one more branch in the deciding database, after the callback has ended. @throws the abort cause */
  async openAfterEnd(resource: AnyResource<unknown>): Promise<DatabaseBranch> {
    const branch = this.#numbers.take()
    if (branch === undefined) throw tooMany()
    const identity = { cluster: await this.cluster(), txid: this.txid, branch }
    // With a session of this pool the transaction may use the reserved one anyway.
    const mayUseReserved = !this.branches.some((each) => isBranchOf(each, resource))
    const options = Object.assign(new LazyBeginOptions(this.cancellation, undefined, true), {
      mayUseReserved,
      mayDeferBegin: false,
    })
    if (this.#abortCause !== undefined) throw this.#abortCause
    const opened = new DatabaseBranch(
      branch,
      resource,
      detached(() => resource.begin(identity, options)),
    )
    this.branches.push(opened)
    await this.unlessAborted(
      opened.opening.catch((error) => Promise.reject(this.#enlistFailed(resource.name, toError(error)))),
    )
    return opened
  }

  /** The same for a ticket. A service may vote as soon as it is called, so this also waits for the claim. */
  ticketCluster(): ClusterId | Promise<ClusterId> {
    if (this.decideIn !== undefined) return Promise.reject(needsCoordinators('a service'))
    const cluster = this.cluster()
    if (this.isClaimed) return cluster
    return Promise.resolve(cluster).then(async (known) => {
      await this.#claim(this.remainingMs * 0.9)
      return known
    })
  }

  get issuer(): Issuer | undefined {
    return this.#parts.issuer
  }

  /** Whether branches may be prepared. */
  get isClaimed(): boolean {
    return this.#parts.issuer?.isClaimed(this.txid) ?? true
  }

  /**
   * Waits for the claim after the callback has ended. This may take an election, so the deadline is suspended as it is for the decision.
   *
   * @param graceMs the time that is left afterwards, if as much was left before
   * @throws TransactionAbortedError when the coordinators don't confirm it in time; the abort cause
   */
  async awaitClaim(graceMs: number): Promise<void> {
    const { clock } = this.#parts
    const leftMs = this.remainingMs
    clock.cancel(this.#deadline)
    await this.unlessAborted(this.#claim(Math.max(leftMs, graceMs)))
    this.#deadline = clock.after(Math.max(this.remainingMs, Math.min(leftMs, graceMs)), () => this.expire())
  }

  /** Marks the transaction abort-only. Its callback goes on. */
  abortWith(error: Error): void {
    if (this.#abortCause !== undefined || this.#deciding) return
    this.#abortCause = error
    this.cancellation.abort(error)
  }

  /** Called at the deadline: aborts the transaction, unless it aborts already or is being decided. */
  expire(): void {
    const what = `its time of ${this.#parts.timeoutMs} ms was over`
    const unopened = databasesIn(this.branches).find(({ session }) => session === undefined)?.resource
    const where = unopened && ` while it waited for a session of "${unopened.name}"`
    const pool = unopened?.poolState && ` (${unopened.poolState})`
    this.#abortNow(this.#abortedError('deadline', [what, where, pool].join(''), true, undefined, unopened?.name))
  }

  /** The branches in which statements may still run, for the deadlock detection. */
  *working(): Generator<WorkingBranch> {
    if (this.#deciding) return
    for (const { working } of this.branches.filter(hasSession)) if (working !== undefined) yield working
  }

  /** A statement that still runs in a branch of this process. */
  get running(): Unawaited | undefined {
    const busy = this.branches.find((branch) => hasSession(branch) && branch.isBusy)
    return busy && { kind: 'running', participant: busy.record.participant }
  }

  /** Whether a statement runs in a branch of this process. */
  get isBusy(): boolean {
    return this.running !== undefined
  }

  /** Whether a called service has not answered yet, so it may be waiting for a lock. */
  get mayWaitElsewhere(): boolean {
    return (this.#calls?.awaited.length ?? 0) > 0
  }

  /** Whether `transaction()` threw before the callback ended, so no caller waits for the results of the running statements. */
  get isDying(): boolean {
    return this.#dying
  }

  /**
   * Aborts the transaction as the victim of a deadlock, if the reported statement or call still waits.
   *
   * @returns whether it aborts
   */
  abortAsVictim({ branch, statement, cycle }: DeadlockVictim): boolean {
    if (this.#ended || this.#deciding || this.#abortCause !== undefined) return false
    const waiting = [...this.working()].find(({ branchId, underWay }) => branchId === branch && underWay === statement)
    if (waiting === undefined && this.#calls?.awaited.includes(branch) !== true) return false
    const what = `it was the youngest in a distributed deadlock (${cycle})`
    this.#abortNow(this.#abortedError('deadlock', what, true, undefined, waiting?.participant))
    return true
  }

  /** Notes that the callback called a database's own pool directly. */
  usedRaw(use: RawUse): void {
    noteRawUse(this, use, this.#parts.clock)
  }

  /**
   * Aborts the transaction, because its callback awaits a direct call of a pool, and that call waits for the transaction's end.
   *
   * @param goal what the call waits for, in words
   */
  abortSelfDeadlock(resource: string, place: string, goal: string): void {
    const what = `a direct call of the pool${place} waited in "${resource}" for ${goal}; call the database that postgres() or mysql() returned`
    this.#abortNow(this.#abortedError('deadlock', what, false, undefined, resource))
  }

  /** Aborts the transaction when `close()` has waited long enough. */
  abortOnClose(): void {
    this.#abortNow(this.#abortedError('closed', 'it still ran when close() stopped waiting', false, undefined))
  }

  /**
   * Settles as `work` does. If a cause from outside aborts the transaction first, rejects with that cause, and `work` goes on in the
   * background. Call it again only when the last call has settled.
   */
  unlessAborted<T>(work: Promise<T>): Promise<T> {
    return this.#unlessAborted((resolve, reject) => work.then(resolve, reject))
  }

  /** As `unlessAborted(Promise.all(works))`, with fewer promises. */
  allUnlessAborted(works: readonly Promise<unknown>[]): Promise<void> {
    return this.#unlessAborted((resolve, reject) => whenAll(works, resolve, reject))
  }

  #unlessAborted<T>(follow: (resolve: (value: T) => void, reject: (error: unknown) => void) => void): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#stopWaiting = reject
      follow(resolve, reject)
      // After the result of the work, if there is one already.
      if (this.#dying) queueMicrotask(() => reject(this.#abortCause))
    })
  }

  /** Notes that the callback has ended: the transaction takes no more branches. */
  end(): void {
    this.#ended = true
  }

  /** Whether the decision was requested. From then on only its answer says how the branches must end. */
  get isDeciding(): boolean {
    return this.#deciding
  }

  /**
   * Called just before the client requests the decision from the coordinators, or commits the only branch.
   *
   * @throws the abort cause when there is one
   */
  startDecision(): void {
    assert(this.#ended, 'a transaction is decided after its callback has ended')
    if (this.#abortCause !== undefined) throw this.#abortCause
    this.#deciding = true
    this.dispose()
  }

  /** Commits `resource` after all other databases, and then calls `listener`. Its branch must be open. */
  commitLast(resource: AnyResource<unknown>, listener: () => void): void {
    const branch = databasesIn(this.branches).find((each) => isBranchOf(each, resource))
    if (branch !== undefined) branch.hasMessages = true
    this.#committed.push(listener)
  }

  /** Called when every database has committed, or was tried once. */
  hasCommitted(): void {
    for (const listener of this.#committed) listener()
  }

  /** Removes the deadline's timer and the listener on the caller's signal. */
  dispose(): void {
    this.#parts.clock.cancel(this.#deadline)
    this.#parts.signal?.removeEventListener('abort', this.#cancelled)
  }

  readonly #cancelled = (): void => {
    const cause: unknown = this.#parts.signal?.reason
    this.#abortNow(this.#abortedError('cancelled', "the caller's signal fired", false, cause))
  }

  async #claim(timeoutMs: number): Promise<void> {
    const refusal = await this.#parts.issuer?.claim(this.txid, timeoutMs)
    if (refusal !== undefined) throw refusedAbort(this.txid, refusal)
  }

  #calling(): OutgoingCalls {
    this.#calls ??= new OutgoingCalls(this, this.#numbers)
    return this.#calls
  }

  /** Returns the participant's branch, or opens one. Returns an error when the transaction has ended, or has too many. */
  #branchOf(participant: Participant<unknown>): EnlistedBranch | Error {
    if (!this.isOpen) return new TransactionEndedError(this.txid)
    for (const known of this.branches) if (isBranchOf(known, participant)) return known
    const number = this.#numbers.take()
    if (number === undefined) {
      const error = tooMany()
      this.abortWith(error)
      return error
    }
    const onFailure = (error: unknown): void => this.abortWith(this.#enlistFailed(participant.name, toError(error)))
    const branch = openBranch(this, participant, number, onFailure)
    this.branches.push(branch)
    this.enlisted.push(branch)
    return branch
  }

  /** Wraps a driver's error, so the caller can tell it from an error of the application. Errors of Concordat stay as they are. */
  #enlistFailed(participant: string, error: Error): Error {
    if (error instanceof ConcordatError) return error
    const what = `no branch could be opened in "${participant}" (${error.message})`
    return this.#abortedError('unreachable', what, true, error, participant)
  }

  #abortedError(
    reason: TransactionAbortReason,
    what: string,
    retryable: boolean,
    cause: unknown,
    participant?: string,
  ): TransactionAbortedError {
    return new TransactionAbortedError(what, { txid: this.txid, reason, participant, retryable, cause })
  }

  /** Aborts the transaction and makes `transaction()` throw at once. */
  #abortNow(error: Error): void {
    if (this.#deciding) return
    this.#dying = true
    this.abortWith(error)
    this.dispose()
    this.#stopWaiting(this.#abortCause ?? error)
  }
}

/**
 * Rejects without an `unhandledRejection`. A callback may start several enlistments and await them one by one. If the transaction ends
 * while it awaits the first, the others reject before they are awaited, and that is no mistake.
 */
function refusedQuietly(error: Error): Promise<never> {
  const refused = Promise.reject(error)
  refused.catch(() => {})
  return refused
}

function tooMany(): TooManyBranchesError {
  return new TooManyBranchesError(
    `a transaction has at most ${BRANCHES_MAX} branches; split the work, or enlist each database once`,
  )
}
