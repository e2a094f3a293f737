import { setMaxListeners } from 'node:events'
import { assert, type BranchId, type Clock, type ClusterId, executionIn, type Timer, type Txid } from '../base/index.ts'
import {
  type AnyResource,
  type BeginOptions,
  GLOBALLY_SERIALIZABLE,
  type IsolationLevel,
} from '../databases/sql/index.ts'
import type { CallTicket, CommitStage } from '../protocol/index.ts'
import { lostClaimAbort, refusedAbort } from './commit/abort-errors.ts'
import type { Decider } from './deciding-database/decider.ts'
import type { Deciders } from './deciding-database/deciders.ts'
import type { RemoteBranch } from './deciding-database/services/remote-branch.ts'
import type { Services } from './deciding-database/services/services.ts'
import { DEFAULTS } from './defaults.ts'
import { TransactionAbortedError, type TransactionAbortReason } from './errors.ts'
import type { Issuer, SharedIssuer } from './issuer.ts'
import type { SerializableCall } from './serializable/serializable-call.ts'
import { tenantOf } from './tenants/tenant.ts'
import type { TransactionOptions } from './transaction.ts'
import { nextTransactionState, type TransactionEvent, type TransactionState } from './transaction-state.ts'

export interface TransactionParts {
  readonly txid: Txid
  /** Claims the txid in the coordinators' log. Undefined if that is not needed, or was done by the caller of a joined service. */
  readonly issuer?: Issuer | undefined
  /** Replaces `issuer` with a list of deciding databases. */
  readonly sharedIssuer?: SharedIssuer | undefined
  readonly timeoutMs: number
  /** How long its commit may take after the deadline. */
  readonly decisionTimeoutMs?: number
  /** The `signal` option of the caller. */
  readonly signal: AbortSignal | undefined
  readonly isolation?: TransactionOptions['isolation']
  /** Defined at the level `globally serializable`. */
  readonly serializable?: SerializableCall | undefined
  readonly clock: Clock
  /** Returns the cluster's id, or asks the coordinators for it. */
  readonly clusterId: (timeoutMs: number, signal: AbortSignal) => ClusterId | Promise<ClusterId>
  /** Undefined if coordinators decide. */
  readonly deciders?: Deciders | undefined
  /** Defined with `deciders`. */
  readonly services?: Services | undefined
  /** Signs the tickets of its calls. */
  readonly secret?: string | undefined
  /** Defined for the part of a service in its caller's transaction. */
  readonly joined?: JoinedPart
}

export interface JoinedPart {
  readonly ticket: CallTicket
  /** The service's name, if the caller has no fleet. */
  readonly name: string | undefined
  readonly lockWaitMs: number
  /** Makes the numbers of its branches. */
  readonly random: () => number
}

/**
 * The options, the state, the deadline and the claim of a transaction.
 *
 * P9: no branch is prepared, and no service gets a ticket, before the log has confirmed the claim of the txid. Otherwise that log could
 * not end the branch after a crash of this process.
 */
export abstract class TransactionLifecycle {
  readonly txid: Txid
  readonly dueMs: number
  readonly #controller = new AbortController()
  readonly #parts: TransactionParts
  #state: TransactionState = { kind: 'running' }
  #deadline: Timer
  /** With a list of deciding databases, both are undefined until `chooseDecider`. */
  #decider: Decider | undefined
  #issuer: Issuer | undefined
  /** Rejects what `unlessAborted` returned last. */
  #stopWaiting: ((error: unknown) => void) | undefined

  constructor(parts: TransactionParts) {
    // Each running call listens to it. Their number is bounded, so Node's leak warning would be wrong.
    setMaxListeners(0, this.signal)
    this.#parts = parts
    this.txid = parts.txid
    this.#decider = parts.deciders?.only
    this.#issuer = parts.issuer
    this.dueMs = parts.clock.monotonicMs() + parts.timeoutMs
    this.#deadline = parts.clock.after(parts.timeoutMs, () => this.expire())
    parts.signal?.addEventListener('abort', this.#cancelled, { once: true })
    if (parts.signal?.aborted === true) this.#cancelled()
  }

  /** Called at the deadline. */
  abstract expire(): void

  /** The databases of its branches. */
  protected abstract databases(haveWritten: boolean): readonly AnyResource<unknown>[]

  protected get parts(): TransactionParts {
    return this.#parts
  }

  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** Whether it is the part of a service in its caller's transaction. */
  get isJoined(): boolean {
    return this.#parts.joined !== undefined
  }

  /** Whether it has joined a caller with a deciding database, which this process can't ask about the other branches. */
  get isJoinedWithoutFleet(): boolean {
    return this.#parts.joined?.ticket.recovery !== undefined
  }

  /** The number of a database's branch. */
  numberIn(slot: BranchId): BranchId {
    const { joined } = this.#parts
    return joined === undefined ? slot : executionIn(slot, joined.random())
  }

  /** The limit and the evidence of a database's branch, and what calls between services need from it. */
  beginOptions(resource: AnyResource<unknown>): BeginOptions {
    const { joined, services, deciders } = this.#parts
    const { idleMsMax } = this
    if (joined !== undefined) return { idleMsMax, detaches: true, lockWaitMs: joined.lockWaitMs }
    // The deciding database has the commit row instead. Coordinators neither compare nor delete the rows of tenants.
    const needsNoWitness = tenantOf(resource) === undefined ? resource.name === this.decideIn : deciders === undefined
    const showsRunning = Boolean(services?.all.length) && deciders?.of(resource) !== undefined
    return { idleMsMax, needsNoWitness, showsRunning }
  }

  /** Undefined unless this process ends the branches of that service. */
  remoteBranch(service: string, cluster: ClusterId, branch: BranchId, stage?: CommitStage): RemoteBranch | undefined {
    return this.#parts.services?.branchIn(service, { cluster, txid: this.txid, branch }, stage)
  }

  /** Why the tickets of this process don't name a service of its `resources`. */
  obstacleOf(service: string): Error | undefined {
    return this.#parts.services?.of(service)?.failure
  }

  /** No branch of a process that still runs is idle for longer. */
  get idleMsMax(): number {
    const { timeoutMs, decisionTimeoutMs = DEFAULTS.decisionTimeoutMs } = this.#parts
    return Math.ceil(timeoutMs + decisionTimeoutMs)
  }

  get serializable(): SerializableCall | undefined {
    return this.#parts.serializable
  }

  /** The isolation level that the caller set for this database. */
  isolationOf(resource: string): IsolationLevel | undefined {
    const { isolation } = this.#parts
    if (isolation === GLOBALLY_SERIALIZABLE) return 'serializable'
    if (typeof isolation !== 'object') return isolation
    // A tenant may be called "constructor".
    return Object.hasOwn(isolation, resource) ? isolation[resource] : undefined
  }

  /** Whether the transaction takes new branches. */
  get isOpen(): boolean {
    return this.#state.kind === 'running'
  }

  /** Whether the decision was requested. From then on only its answer says how the branches must end. */
  get isDeciding(): boolean {
    return this.#state.kind === 'deciding'
  }

  /** Whether `transaction()` threw before the callback ended, so no caller waits for the results of the running statements. */
  get isDying(): boolean {
    return this.#state.kind === 'interrupted'
  }

  /** Why the transaction can only abort; undefined while it may commit. */
  get abortCause(): Error | undefined {
    return 'cause' in this.#state ? this.#state.cause : undefined
  }

  /** Milliseconds until the transaction's deadline, at least 0. */
  get remainingMs(): number {
    return Math.max(0, this.dueMs - this.#parts.clock.monotonicMs())
  }

  /** The deadline by the wall clock. */
  get expiresMs(): number {
    return this.#parts.clock.wallMs() + this.remainingMs
  }

  get ageMs(): number {
    return this.#parts.clock.monotonicMs() - this.dueMs + this.#parts.timeoutMs
  }

  /** The id of the cluster that decides the transaction. */
  cluster(): ClusterId | Promise<ClusterId> {
    if (this.#decider !== undefined) return this.#decider.cluster
    // Ends before the deadline, because the error "no coordinator answers" tells the caller more than "deadline exceeded".
    return this.#parts.clusterId(this.remainingMs * 0.9, this.signal)
  }

  /** Whether a database decides it, instead of coordinators. */
  get hasDeciders(): boolean {
    return this.#parts.deciders !== undefined
  }

  get decider(): Decider | undefined {
    return this.#decider
  }

  /** The name of its deciding database, once that is chosen. */
  get decideIn(): string | undefined {
    return this.#decider?.database.name
  }

  /**
   * Chooses the deciding database, once. That happens as late as possible, when the written databases are known.
   *
   * @param next a database whose branch is about to begin
   */
  chooseDecider(...next: readonly AnyResource<unknown>[]): Decider {
    if (this.#decider !== undefined) return this.#decider
    const { deciders, sharedIssuer } = this.#parts
    assert(deciders !== undefined, 'only a transaction without coordinators has a deciding database')
    this.#decider = deciders.choose([...this.databases(true), ...next], this.databases(false))
    this.#issuer = sharedIssuer?.claimIn(this.#decider, this.txid)
    return this.#decider
  }

  /**
   * The cluster for a branch in a database. The claim needs a session of a deciding database, and the branches there must not take the
   * last one first. If the claim fails, a transaction in that database alone can still commit.
   */
  databaseCluster(resource: AnyResource<unknown>): ClusterId | Promise<ClusterId> {
    const { deciders, sharedIssuer, joined } = this.#parts
    if (deciders === undefined) return joined?.ticket.recovery?.cluster ?? this.cluster()
    // Only PostgreSQL learns a branch's gid as late as PREPARE.
    if (this.#decider === undefined && resource.kind !== 'postgres') this.chooseDecider(resource)
    const own = deciders.of(resource)
    const mayDecide = own !== undefined && own === (this.#decider ?? own)
    const issuer = mayDecide ? (this.#issuer ?? sharedIssuer?.claimIn(own, this.txid)) : undefined
    if (issuer === undefined || issuer.isClaimed(this.txid)) return this.cluster()
    return issuer.claim(this.txid, this.remainingMs).then(() => this.cluster())
  }

  /** The cluster for a ticket. A service may vote as soon as it is called, so this also waits for the claim. */
  protected ticketCluster(): ClusterId | Promise<ClusterId> {
    if (this.hasDeciders) this.chooseDecider()
    const cluster = this.cluster()
    if (this.isClaimed) return cluster
    return Promise.resolve(cluster).then(async (known) => {
      await this.#claim(this.remainingMs * 0.9)
      return known
    })
  }

  get issuer(): Issuer | undefined {
    return this.#issuer
  }

  /** Whether branches may be prepared. */
  get isClaimed(): boolean {
    return this.#issuer?.isClaimed(this.txid) ?? true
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
    this.#apply({ kind: 'abort', cause: error })
  }

  abort(cause?: unknown): never {
    const error = this.abortedError('requested', 'the application asked for it', false, cause)
    this.abortWith(error)
    throw this.abortCause ?? error
  }

  /** Aborts the transaction when `close()` has waited long enough. */
  abortOnClose(): void {
    this.interrupt(this.abortedError('closed', 'it still ran when close() stopped waiting', false, undefined))
  }

  /**
   * Settles as `work` does. If a cause from outside aborts the transaction first, rejects with that cause, and `work` goes on in the
   * background. Call it again only when the last call has settled.
   */
  unlessAborted<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#stopWaiting = reject
      work.then(resolve, reject)
      // After the result of the work, if there is one already.
      if (this.isDying) queueMicrotask(() => reject(this.abortCause))
    })
  }

  /** Notes that the callback has ended: the transaction takes no more branches. */
  end(): void {
    this.#apply({ kind: 'end' })
  }

  /**
   * Called just before the client requests the decision from the coordinators, or commits the only branch.
   *
   * @throws the abort cause when there is one
   */
  startDecision(): void {
    if (this.abortCause !== undefined) throw this.abortCause
    this.#apply({ kind: 'decide' })
    this.dispose()
  }

  /** Removes the deadline's timer and the listener on the caller's signal. */
  dispose(): void {
    this.#parts.clock.cancel(this.#deadline)
    this.#parts.signal?.removeEventListener('abort', this.#cancelled)
  }

  readonly #cancelled = (): void => {
    const cause: unknown = this.#parts.signal?.reason
    this.interrupt(this.abortedError('cancelled', "the caller's signal fired", false, cause))
  }

  async #claim(timeoutMs: number): Promise<void> {
    const refusal = await this.#issuer?.claim(this.txid, timeoutMs)
    if (refusal?.code === 'TXN_FOREIGN' && this.decideIn !== undefined) throw lostClaimAbort(this.txid, this.decideIn)
    if (refusal !== undefined) throw refusedAbort(this.txid, refusal)
  }

  protected abortedError(
    reason: TransactionAbortReason,
    what: string,
    retryable: boolean,
    cause: unknown,
    participant?: string,
  ): TransactionAbortedError {
    return new TransactionAbortedError(what, { txid: this.txid, reason, participant, retryable, cause })
  }

  /** Aborts the transaction and makes `transaction()` throw at once. */
  interrupt(cause: Error): void {
    this.#apply({ kind: 'interrupt', cause })
    this.dispose()
    if (this.isDying) this.#stopWaiting?.(this.abortCause)
  }

  #apply(event: TransactionEvent): void {
    const before = this.abortCause
    this.#state = nextTransactionState(this.#state, event)
    if (before === undefined && this.abortCause !== undefined) this.#controller.abort(this.abortCause)
  }
}
