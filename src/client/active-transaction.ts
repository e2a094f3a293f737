import {
  BRANCHES_MAX,
  type ClusterId,
  ConcordatError,
  InvalidOptionsError,
  isExecution,
  toError,
} from '../base/index.ts'
import type { KeyValueBranch, KeyValueStore } from '../databases/kv/index.ts'
import {
  type AnyResource,
  type BranchSession,
  databaseNames,
  detached,
  type Hook,
  type OrmHooks,
  refuse,
  type Savepoint,
} from '../databases/sql/index.ts'
import type { Callers, DeadlockVictim, ReportedBranch, ReportedEscape } from '../protocol/index.ts'
import { type Branch, databasesIn, hasSession, joinedBranch } from './branches/branch.ts'
import { DatabaseBranch } from './branches/database-branch.ts'
import { type EnlistedBranch, isBranchOf, openBranch, type Participant } from './branches/open-branch.ts'
import type { ServiceBranch } from './branches/service-branch.ts'
import type { WorkingBranch } from './branches/session-branch.ts'
import { WriteWatch } from './branches/write-watch.ts'
import { BranchNumbers } from './calls/branch-numbers.ts'
import { type CallOptions, OutgoingCalls, type SendCall } from './calls/outgoing-calls.ts'
import type { AnswerHeaders } from './calls/portable-report.ts'
import type { Service } from './calls/service.ts'
import {
  storeNeedsCoordinators,
  TooManyBranchesError,
  TransactionEndedError,
  UnsupportedTransactionError,
  unlistedService,
} from './errors.ts'
import { Hooks } from './hooks.ts'
import type { Unawaited } from './not-awaited.ts'
import { notSerializable } from './serializable/serializable-call.ts'
import { tenantOf } from './tenants/tenant.ts'
import type { Transaction } from './transaction.ts'
import { TransactionLifecycle } from './transaction-lifecycle.ts'

/** The nested transactions that span all databases: see nested-scopes.ts. */
export interface Scopes {
  /** The one in which the calling code runs. */
  readonly current: Savepoint | undefined
  /** Hooks that share the fate of `current`. */
  readonly ormHooks: OrmHooks | undefined
  /** Why the transaction must not commit. */
  readonly objection: Error | undefined
  /** Why they have aborted the transaction. */
  readonly refusal: Error | undefined
  readonly isCallerRolledBack: boolean
  /** Aborts the transaction if the calling code runs in one that was rolled back. */
  checkCaller(): void
  /** Sets their savepoints in a new branch. */
  follow(branch: Branch): void
}

/** A transaction's branches and calls, from the start of its callback to the request for its decision. */
export class ActiveTransaction extends TransactionLifecycle implements Transaction {
  readonly branches: Branch[] = []
  /** Those of `branches` that `enlist()` opened. */
  readonly enlisted: EnlistedBranch[] = []
  /** See `beforePrepare` in commit-order.ts. */
  readonly prepareHooks: (() => Promise<void>)[] = []
  /** Resolves when the error of the deadline names the prepared branches that were in the way. */
  explaining: Promise<void> | undefined
  scopes: Scopes | undefined
  readonly #committed: (() => void)[] = []
  readonly #numbers = new BranchNumbers(this.parts.joined?.ticket.numbers)
  #calls: OutgoingCalls | undefined
  /** Of the branches that calls prepare, if a database decides. */
  #callerCluster: ClusterId | undefined
  #writes: WriteWatch | undefined
  #hooks: Hooks | 'taken' | undefined
  #failedHooks: Hooks | undefined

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

  fetch(input: string | URL | Request, init?: RequestInit, options?: CallOptions): Promise<Response> {
    return this.#calling().fetch(input, init, options)
  }

  call<T>(send: SendCall<T>, options?: CallOptions): Promise<T> {
    return this.#calling().call(send, options)
  }

  headers(options?: CallOptions): Promise<Record<string, string>> {
    return this.#calling().headers(options)
  }

  joined(answer: AnswerHeaders, status?: number): void {
    this.#calling().joined(answer, status)
  }

  /** P10: a service's vote has reported an escape. */
  addServiceEscape(reported: ReportedEscape): void {
    this.#calls ??= new OutgoingCalls(this, this.#numbers)
    this.#calls.escapes.addActual(reported)
  }

  afterCommit(hook: Hook): void {
    this.hooks.afterCommit(hook, this.#savepoints())
  }

  afterRollback(hook: Hook): void {
    const hooks = this.#failedHooks ?? this.hooks
    hooks.afterRollback(hook, this.#savepoints())
  }

  /** @throws TransactionEndedError after `takeHooks` */
  get hooks(): Hooks {
    if (this.#hooks === 'taken') throw new TransactionEndedError(this.txid)
    this.#hooks ??= new Hooks()
    return this.#hooks
  }

  /** Why the transaction must not commit, although its callback has returned. */
  get objection(): Error | undefined {
    const ofHooks = this.#hooks === 'taken' ? undefined : this.#hooks?.objection
    return this.scopes?.objection ?? ofHooks ?? this.#misspeltIsolation()
  }

  get hasHooks(): boolean {
    return this.#hooks instanceof Hooks
  }

  /** Called when the attempt has failed: `afterRollback` stays possible, because its callback may still run. */
  keepHooks(): Hooks {
    this.#failedHooks ??= this.hooks
    return this.#failedHooks
  }

  /** Returns the hooks once, if there are any, and refuses further ones. */
  takeHooks(): Hooks | undefined {
    const hooks = this.#hooks
    this.#hooks = 'taken'
    return hooks === 'taken' ? undefined : hooks
  }

  /** Whether two participants are at work. */
  hasParallelWork(): boolean {
    const busy = this.branches.filter((branch) => hasSession(branch) && branch.objection() === 'running')
    return busy.length + (this.#calls?.openCount ?? 0) > 1
  }

  /** The calls to services that join the transaction; undefined when there were none. */
  get calls(): OutgoingCalls | undefined {
    return this.#calls
  }

  /** Begins to watch its writes when it is first read. */
  get writes(): WriteWatch {
    this.#writes ??= new WriteWatch(this)
    return this.#writes
  }

  get secret(): string | undefined {
    return this.parts.secret
  }

  /**
   * What its tickets say about their callers. With a deciding database it also begins the deciding branch, whose lock shows recovery that
   * the transaction runs. The holder of a service's lock then never waits for that pool.
   */
  async callers(): Promise<Callers> {
    const { joined, services } = this.parts
    if (joined !== undefined) return joined.ticket
    if (services?.all.length === 0) throw new UnsupportedTransactionError(`no service is listed; ${unlistedService()}`)
    const cluster = await this.ticketCluster()
    if (services === undefined) return { cluster, recovery: undefined }
    const decider = this.chooseDecider()
    const begun = this.branchIn(decider.database).then((session) => session.beginNow?.())
    const [recovery] = await Promise.all([services.recoveryIn(decider), begun])
    this.#callerCluster ??= recovery.cluster
    return { cluster, recovery: { ...recovery, cluster: this.#callerCluster } }
  }

  /** See `CallTicket.written`. */
  get written(): readonly string[] {
    const { name, ticket } = this.parts.joined ?? {}
    const own =
      name !== undefined && databasesIn(this.branches).some(({ session }) => session?.hasWritten) ? [name] : []
    const called = this.branches.flatMap((each) => ('reported' in each ? each.reported : []))
    const writers = called.filter(({ branch, kind }) => isExecution(branch) && kind !== 'locks')
    return [...new Set([...(ticket?.written ?? []), ...own, ...writers.map(({ participant }) => participant)])]
  }

  /** Adds the branches that a called service reported. @returns false if this process could not end one of them */
  accept(branches: readonly ReportedBranch[]): boolean {
    const accepted = branches.map((reported) => {
      const { branch, kind, participant } = reported
      const cluster = isExecution(branch) ? this.#callerCluster : this.decider?.cluster
      if (cluster === undefined || kind === 'kv') return joinedBranch(reported, undefined)
      return joinedBranch(reported, this.remoteBranch(participant, cluster, branch, kind === 'service' ? 'rows' : kind))
    })
    if (this.hasDeciders && accepted.some(({ remote }) => remote === undefined)) return false
    this.branches.push(...accepted)
    return true
  }

  /** Opens one more branch after the callback has ended: for the commit row, or for the hooks of a joined call. @throws the abort cause */
  async openAfterEnd(resource: AnyResource<unknown>): Promise<DatabaseBranch> {
    const slot = this.#numbers.take()
    if (slot === undefined) throw tooMany(this.isJoined)
    const branch = this.numberIn(slot)
    const cluster = await (this.isJoined ? this.databaseCluster(resource) : this.cluster())
    const identity = { cluster, txid: this.txid, branch }
    // With a session of this pool the transaction may use the reserved one anyway.
    const mayUseReserved = !this.branches.some((each) => isBranchOf(each, resource))
    const options = this.isJoined
      ? { signal: this.signal, ...this.beginOptions(resource) }
      : {
          signal: this.signal,
          idleMsMax: this.idleMsMax,
          mayStayUnprepared: true,
          needsNoWitness: true,
          mayUseReserved,
        }
    if (this.abortCause !== undefined) throw this.abortCause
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

  /** Called at the deadline: aborts the transaction, unless it aborts already or is being decided. */
  expire(): void {
    const what = `its time of ${this.parts.timeoutMs} ms was over`
    const unopened = databasesIn(this.branches).find(({ session }) => session === undefined)?.resource
    const where = unopened && ` while it waited for a session of "${unopened.name}"`
    const pool = unopened?.poolState && ` (${unopened.poolState})`
    const error = this.abortedError('deadline', [what, where, pool].join(''), true, undefined, unopened?.name)
    const waits = databasesIn(this.branches).flatMap(({ session }) => session?.describeWait?.() ?? [])
    if (waits.length > 0) this.explaining = Promise.all(waits).then((found) => addClauses(error, what, found))
    this.interrupt(error)
  }

  /** The branches in which statements may still run, for the deadlock detection. */
  *working(): Generator<WorkingBranch> {
    if (this.isDeciding) return
    for (const { working } of this.branches.filter(hasSession)) if (working !== undefined) yield working
  }

  /** A statement that still runs in a branch of this process. A stream counts only at the commit, because Knex closes it a tick after its reader. */
  get running(): Unawaited | undefined {
    const busy = this.branches.find((branch) => hasSession(branch) && branch.isBusy && !isOnlyStreaming(branch))
    return busy && { kind: 'running', participant: busy.record.participant }
  }

  /** Whether a statement runs in a branch of this process. */
  get isBusy(): boolean {
    return this.branches.some((branch) => hasSession(branch) && branch.isBusy)
  }

  /**
   * Aborts the transaction as the victim of a deadlock, if the reported statement still waits.
   *
   * @returns whether it aborts
   */
  abortAsVictim({ branch, statement, cycle }: DeadlockVictim): boolean {
    if (!this.isOpen) return false
    const waiting = [...this.working()].find(({ branchId, underWay }) => branchId === branch && underWay === statement)
    if (waiting === undefined) return false
    const what = `it was the youngest in a distributed deadlock (${cycle})`
    this.interrupt(this.abortedError('deadlock', what, true, undefined, waiting.participant))
    return true
  }

  /** Aborts the transaction, because its wait in `participant` would not end soon, and stops the statements that it runs. */
  abortWait(reason: 'deadlock' | 'unavailable', what: string, participant: string): void {
    for (const { session } of databasesIn(this.branches)) session?.noteBlocked?.()
    this.interrupt(this.abortedError(reason, what, true, undefined, participant))
  }

  /** Commits `resource` after all other databases, and then calls `listener`. Its branch must be open. */
  commitLast(resource: AnyResource<unknown>, listener: () => void): void {
    const branch = databasesIn(this.branches).find((each) => isBranchOf(each, resource))
    if (branch !== undefined) branch.hasMessages = true
    this.#committed.push(listener)
  }

  /** Called when every database has committed, or the caller has stopped waiting for that. */
  hasCommitted(): void {
    for (const listener of this.#committed) listener()
  }

  protected databases(haveWritten: boolean): readonly AnyResource<unknown>[] {
    // A statement that has not been answered yet may be a write.
    const mayWrite = (branch: DatabaseBranch): boolean => branch.mayHaveWritten || branch.isOpening || branch.isBusy
    return databasesIn(this.branches).flatMap((each) => (mayWrite(each) === haveWritten ? each.resource : []))
  }

  /**
   * A database at `serializable` orders only its own transactions, and another participant may order two of them differently.
   *
   * @param next a participant that is about to get a branch
   */
  refusalOfIsolation(next?: Participant<unknown>): Error | undefined {
    if (this.parts.isolation !== 'serializable' || this.branches.length < (next === undefined ? 2 : 1)) return undefined
    const databases = databasesIn(this.branches).map(({ resource }) => resource.name)
    if (next !== undefined && next.kind !== 'kv' && next.kind !== 'service') databases.push(next.name)
    if (databases.length === 0) return undefined
    const each = databases.map((name) => `${JSON.stringify(name)}: 'serializable'`).join(', ')
    return new UnsupportedTransactionError(
      `isolation: 'serializable' holds only inside one database, so with a second participant it would allow read skew and write skew. Use isolation: 'globally serializable', or if each database's own guarantee is enough, isolation: { ${each} }`,
    )
  }

  /** Only now, because the callback may have opened a tenant. The database that was meant has run at its default level. */
  #misspeltIsolation(): Error | undefined {
    const { isolation } = this.parts
    if (typeof isolation !== 'object') return undefined
    const used = this.branches.map(({ record }) => record.participant)
    const unknown = Object.keys(isolation).find((name) => !used.includes(name) && !databaseNames.has(name))
    if (unknown === undefined) return undefined
    const expected = `keyed by the names of databases that this process has wrapped (the transaction used ${used.join(', ') || 'none'})`
    return new InvalidOptionsError('isolation', expected, unknown, `keyed by ${JSON.stringify(unknown)}`)
  }

  #savepoints(): readonly Savepoint[] {
    const inDatabases = databasesIn(this.branches).flatMap(({ session }) => session?.savepoint ?? [])
    return inDatabases.concat(this.scopes?.current ?? [])
  }

  #calling(): OutgoingCalls {
    this.scopes?.checkCaller()
    if (this.serializable !== undefined) throw refuse(notSerializable('a service'), this)
    this.#writes?.noteUse(undefined)
    this.#calls ??= new OutgoingCalls(this, this.#numbers)
    return this.#calls
  }

  /** Returns the participant's branch, or opens one. Returns an error when the transaction has ended, or has too many. */
  #branchOf(participant: Participant<unknown>): EnlistedBranch | Error {
    this.scopes?.checkCaller()
    if (!this.isOpen) return this.scopes?.refusal ?? new TransactionEndedError(this.txid, this.abortCause)
    for (const known of this.branches) {
      if (!isBranchOf(known, participant)) continue
      this.#writes?.noteUse(known)
      return known
    }
    const refusal = this.isJoined
      ? this.#refusalInCall(participant)
      : (this.serializable?.refusalOf(participant) ?? this.refusalOfIsolation(participant))
    if (refusal !== undefined) return refuse(refusal, this)
    const number = this.#numbers.take()
    if (number === undefined) return refuse(tooMany(this.isJoined), this)
    const onFailure = (error: unknown): void => this.abortWith(this.#enlistFailed(participant.name, toError(error)))
    const branch = openBranch(this, participant, number, onFailure)
    this.branches.push(branch)
    this.enlisted.push(branch)
    this.scopes?.follow(branch)
    this.#writes?.noteUse(branch)
    return branch
  }

  #refusalInCall(participant: Participant<unknown>): Error | undefined {
    if (participant.kind === 'kv' && this.isJoinedWithoutFleet) return storeNeedsCoordinators()
    if (tenantOf(participant as AnyResource<unknown>) === undefined) return undefined
    return new UnsupportedTransactionError(
      `${JSON.stringify(participant.name)} is a tenant, and a joined call can't use tenants`,
    )
  }

  /** Wraps a driver's error, so the caller can tell it from an error of the application. Errors of Concordat stay as they are. */
  #enlistFailed(participant: string, error: Error): Error {
    if (error instanceof ConcordatError) return error
    const what = `no branch could be opened in "${participant}" (${error.message})`
    return this.abortedError('unreachable', what, true, error, participant)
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

/** The error must exist at once, because it is the reason of `tx.signal`. */
function addClauses(error: Error, after: string, clauses: readonly (string | undefined)[]): void {
  const longer = [after, ...clauses.filter((clause) => clause !== undefined)].join(', and ')
  error.stack = error.stack?.replace(after, () => longer) ?? ''
  error.message = error.message.replace(after, () => longer)
}

function tooMany(isJoined: boolean): TooManyBranchesError {
  return new TooManyBranchesError(
    isJoined
      ? 'the joined call has used all of its branch numbers; let its caller reserve more with { branches }'
      : `a transaction has at most ${BRANCHES_MAX} branches; split the work, or enlist each database once`,
  )
}

function isOnlyStreaming(branch: Branch): boolean {
  return branch instanceof DatabaseBranch && branch.session?.isOnlyStreaming === true
}
