import {
  assert,
  type ClusterId,
  ConcordatError,
  type Gid,
  makeGid,
  parseGid,
  unreachable,
  waitAtMost,
} from '../../../base/index.ts'
import type { CommitRow, DecidingSession, DeferredCommitRow, InsertResult } from '../decisions/decision-store.ts'
import { BranchAbortedError, BranchEndedError } from '../errors.ts'
import type { CompleteKeyRow, KeyRow, Reservation } from '../keys/key-store.ts'
import type { PooledSession } from '../pooled-session.ts'
import type { SettleResult } from '../prepared-branches.ts'
import type {
  BranchSession,
  GatedSession,
  LockingSession,
  PrepareResult,
  VoteForecast,
  WatchedSession,
} from '../resource.ts'
import { BranchConnection } from './branch-connection.ts'
import { type BranchEvent, type BranchState, nextBranchState, type Reply } from './branch-state.ts'
import type { BranchParts, PhaseTwoVerb } from './branch-steps.ts'
import type { Savepoint } from './savepoints.ts'
import { LENDABLE, type Lendable } from './statement-gate.ts'

/** How long an abort waits for the answer to a PREPARE in flight. */
const PREPARE_WAIT_MS = 2_000

/** A branch in any SQL database. Its `BranchState` decides which command may be sent, and its `BranchConnection` sends it. */
export class BranchLifecycle<Client, Session extends PooledSession>
  implements BranchSession<Client>, DecidingSession, GatedSession, LockingSession, VoteForecast, WatchedSession
{
  static readonly #SESSION: PropertyDescriptor = {
    enumerable: true,
    get(this: BranchLifecycle<unknown, PooledSession>) {
      this.#client ??= this.#parts.guard()
      return this.#client
    },
  }

  gid: Gid
  declare readonly session: Client
  wasTerminated = false
  readonly [LENDABLE]: Lendable | undefined
  readonly #parts: BranchParts<Client, Session>
  readonly #connection: BranchConnection<Session>
  #client: Client | undefined
  #state: BranchState = { kind: 'open' }

  constructor(parts: BranchParts<Client, Session>) {
    this.gid = parts.gid
    this[LENDABLE] = parts.lendable
    this.#parts = parts
    this.#connection = new BranchConnection(parts)
    // On the object itself, so that a copy (`{ ...branch }`) has it too.
    Object.defineProperty(this, 'session', BranchLifecycle.#SESSION)
  }

  get poisonedBy(): Error | undefined {
    return this.#parts.queue.work.poisonedBy
  }

  get savepoint(): Savepoint | undefined {
    return this.#parts.queue.work.savepoint
  }

  get isBusy(): boolean {
    return this.#parts.queue.isBusy
  }

  get isOnlyStreaming(): boolean {
    return this.#parts.queue.isOnlyStreaming
  }

  get sessionId(): string | undefined {
    return this.#parts.hasServerSessionId ? this.#connection.held?.id : undefined
  }

  get underWay(): number | undefined {
    return this.#parts.queue.underWay
  }

  get onlyLocks(): boolean {
    const { affectsOthers, mayHaveWritten } = this.#parts.queue.work
    return affectsOthers && !mayHaveWritten
  }

  get mayHaveWritten(): boolean {
    return this.#parts.queue.work.mayHaveWritten
  }

  get seemsReader(): boolean {
    const { steps, queue } = this.#parts
    return steps.isReadOnly !== undefined && queue.statements > 0 && !this.mayHaveWritten && !this.hasLocks
  }

  get hasLocks(): boolean {
    return this.#parts.queue.work.affectsOthers
  }

  closeAtEnd(): void {
    this.#connection.closesAtEnd = true
  }

  noteBlocked(): void {
    this.#connection.abortWaitMs = 0
  }

  describeWait(): Promise<string | undefined> | undefined {
    const { blockers, queue, held } = this.#parts
    const { kind } = this.#state
    // Deferred constraints may wait in Concordat's own statements.
    if (!queue.isBusy && kind !== 'preparing' && kind !== 'inserting') return undefined
    return blockers?.describe(() => (this.#connection.held === held && !queue.isStopped ? this.sessionId : undefined))
  }

  seal(): void {
    void this.#parts.queue.end()
  }

  async isReadOnly(): Promise<boolean> {
    if (this.#parts.queue.statements === 0) return true
    const held = this.#connection.held
    try {
      return held !== undefined && (await this.#parts.steps.isReadOnly?.(held)) === true
    } catch (error) {
      // The error has aborted the database's transaction, so PREPARE could no longer name the cause.
      this.#parts.queue.work.poison(error)
      return false
    }
  }

  prepareObstacle(): Promise<string | undefined> | undefined {
    return this.#connection.held && this.#parts.steps.prepareObstacle?.(this.#connection.held)
  }

  promiseWitness(): boolean {
    return this.#parts.steps.promiseWitness?.() === true
  }

  rename(cluster: ClusterId): void {
    const { steps } = this.#parts
    if (steps.rename === undefined || this.#state.kind !== 'open') return
    const { txid, branch } = parseGid(this.gid)!
    this.gid = makeGid(cluster, txid, branch)
    steps.rename(this.gid)
  }

  prepare(): Promise<PrepareResult> {
    const state = this.#state
    if ('pending' in state) return state.pending.promise
    if ('vote' in state) return Promise.resolve(state.vote)
    if (state.kind !== 'open') return Promise.resolve({ kind: 'abort', cause: new BranchEndedError(this.gid) })
    const pending = Promise.withResolvers<PrepareResult>()
    this.#apply({ kind: 'prepare', pending })
    this.#connection.prepare().then(
      (value) => this.#conclude({ kind: 'done', value }),
      (thrown: unknown) => this.#conclude(this.#connection.classify(thrown)),
    )
    return pending.promise
  }

  async insertCommitRow(table: string, row: CommitRow): Promise<InsertResult> {
    const { queue, steps, access, held } = this.#parts
    for (let running = queue.end(); running !== undefined; running = queue.end()) await running
    const obstacle = this.#state.kind === 'open' ? this.#connection.obstacle : new BranchEndedError(this.gid)
    if (obstacle !== undefined) throw obstacle
    assert(steps.insertCommitRow !== undefined, 'only a deciding database gets a commit row')
    const insert = steps.insertCommitRow(held, table, row)
    this.#apply({ kind: 'insert', insert })
    try {
      const result = await insert
      if (this.#state.kind === 'inserting') this.#apply({ kind: 'done' })
      return result
    } catch (error) {
      const { kind } = this.#connection.classify(error)
      if (this.#state.kind === 'inserting') this.#apply({ kind })
      throw kind === 'refused' || error instanceof ConcordatError
        ? error
        : access.errors.explainAccess(access.resource, error)
    }
  }

  deferCommitRow(table: string, row: CommitRow): DeferredCommitRow | undefined {
    return this.#parts.steps.deferCommitRow?.(table, row)
  }

  /** It counts as a statement, but not as a write: a callback that only locks must still commit after the other databases. */
  reserveKey(table: string, row: KeyRow): Promise<Reservation> {
    const { queue, steps, held } = this.#parts
    assert(queue.statements === 0, 'a key is reserved before any savepoint')
    const send = (): Promise<Reservation> => steps.reserveKey!(held, table, row)
    return queue.run({ text: 'INSERT', send, commandsOf: () => ['SELECT'], isExtended: true })
  }

  storeResult(table: string, row: CompleteKeyRow): void {
    this.#parts.steps.storeResult!(table, row)
  }

  async commitOnePhase(waitMs?: number): Promise<void> {
    if (this.#state.kind !== 'open') throw new BranchEndedError(this.gid)
    this.#apply({ kind: 'commitOnePhase' })
    let failure: Error | undefined
    try {
      failure = await this.#connection.commitOnePhase(waitMs)
    } catch (thrown) {
      this.wasTerminated = this.#connection.held?.wasTerminatedInTransaction?.(thrown) === true
      failure = await this.#connection.afterFailedCommit(thrown)
    }
    this.#connection.release()
    if (failure === undefined) return this.#apply({ kind: 'done' })
    this.#apply({ kind: failure instanceof BranchAbortedError ? 'refused' : 'unknown' })
    throw failure
  }

  commit(): Promise<SettleResult> {
    return this.#finish('COMMIT')
  }

  abort(): Promise<SettleResult> {
    return this.#finish('ROLLBACK')
  }

  async handOver(): Promise<void> {
    const state = this.#state
    if (state.kind === 'open' || state.kind === 'inserting') await this.abort()
    if ('pending' in state) await state.pending.promise
    // A session in which a command still runs must not return to its pool.
    if (this.#parts.steps.sessionOwnsBranch || this.#state.kind !== 'inDoubt') this.#connection.discard()
    else this.#connection.release()
  }

  #apply(event: BranchEvent): void {
    this.#state = nextBranchState(this.#state, event)
  }

  /** Only the first reply to PREPARE counts: the database may still answer after it was abandoned. */
  #conclude(reply: Reply<PrepareResult>): void {
    if (this.#state.kind !== 'preparing') return
    const { pending } = this.#state
    this.#apply(reply)
    const voted = (vote: PrepareResult): void => {
      this.#apply({ kind: 'vote', vote })
      if (vote.kind === 'commit') this.#parts.slots?.increment()
      pending.resolve(vote)
    }
    const vote = this.#connection.voteAfter(reply)
    if ('kind' in vote) voted(vote)
    else void vote.then(voted)
  }

  /** Repeating the verb that ends the branch succeeds. The other verb throws BranchEndedError. */
  #finish(verb: PhaseTwoVerb): Promise<SettleResult> {
    const state = this.#state
    switch (state.kind) {
      case 'open':
      case 'inserting':
        return verb === 'ROLLBACK' ? this.#rollBack() : this.#refuse()
      case 'preparing':
      case 'concluding':
        return this.#finishAfter(state.pending.promise, verb)
      case 'inDoubt':
        return this.#phaseTwo(state.vote, verb)
      case 'finishing':
        return verb === state.verb ? state.result : this.#refuse()
      case 'withdrawn':
        return verb === 'ROLLBACK' || state.vote.kind === 'readOnly'
          ? Promise.resolve({ kind: 'done' })
          : this.#refuse()
      case 'finished':
        return verb === state.verb ? Promise.resolve({ kind: 'done' }) : this.#refuse()
      case 'committing':
      case 'lost':
        return this.#refuse()
      default:
        return unreachable(state)
    }
  }

  #refuse(): Promise<never> {
    return Promise.reject(new BranchEndedError(this.gid))
  }

  async #rollBack(): Promise<SettleResult> {
    const running = this.#state.kind === 'inserting' ? this.#state.insert : this.#parts.queue.end()
    this.#apply({ kind: 'rollBack' })
    await (running === undefined ? this.#connection.rollBack() : this.#connection.rollBackAfter(running))
    return { kind: 'done' }
  }

  /**
   * P7: a PREPARE that is never answered (the host is down, or it is queued behind an endless COPY) would hold its
   * session and locks forever. So a rollback closes the session, and the branch is looked up as after a lost connection.
   */
  async #finishAfter(vote: Promise<PrepareResult>, verb: PhaseTwoVerb): Promise<SettleResult> {
    if (verb === 'ROLLBACK' && this.#connection.held?.stream !== undefined) await this.#connection.stopStream()
    if (verb === 'ROLLBACK' && (await waitAtMost(this.#parts.access.clock, PREPARE_WAIT_MS, vote)) === undefined)
      this.#conclude({ kind: 'unknown', cause: new Error(`no answer within ${PREPARE_WAIT_MS} ms`) })
    await vote
    return this.#finish(verb)
  }

  #phaseTwo(vote: PrepareResult, verb: PhaseTwoVerb): Promise<SettleResult> {
    const result = this.#connection.finish(verb).then((reply) => this.#finished(vote, reply))
    this.#apply({ kind: 'finish', verb, result })
    return result
  }

  #finished(vote: PrepareResult, reply: Reply<SettleResult>): SettleResult {
    const { access, slots } = this.#parts
    this.#apply(reply.kind === 'done' && reply.value.kind !== 'done' ? { kind: 'refused' } : reply)
    if (this.#state.kind === 'finished' && vote.kind === 'commit') slots?.decrement()
    if (reply.kind !== 'done') throw access.errors.explainAccess(access.resource, reply.cause)
    return reply.value
  }
}
