import {
  assert,
  type ClusterId,
  ConcordatError,
  type Gid,
  makeGid,
  parseGid,
  silentLogger,
  sleep,
  toError,
  unreachable,
  waitAtMost,
  warn,
  withinTime,
} from '../../../base/index.ts'
import type { CommitRow, DeferredCommitRow, InsertResult } from '../decisions/decision-store.ts'
import { BranchAbortedError, BranchEndedError, BranchOutcomeUnknownError, escapeIn } from '../errors.ts'
import type { CompleteKeyRow, KeyRow, Reservation } from '../keys/key-store.ts'
import { CANCEL_MS_MAX, END_MS_MAX, type PooledSession, withSession } from '../pooled-session.ts'
import type { SettleResult } from '../prepared-branches.ts'
import type { BranchSession, PrepareResult } from '../resource.ts'
import { type BranchEvent, type BranchState, type Failure, nextBranchState, type Reply } from './branch-state.ts'
import type { BranchParts, PhaseTwoVerb } from './branch-steps.ts'
import type { Savepoint } from './savepoints.ts'
import { LENDABLE, type Lendable } from './statement-gate.ts'

/** How long an abort waits for the answer to a PREPARE in flight. */
const PREPARE_WAIT_MS = 2_000

/** How long an abort waits for a running statement, before it has the server stop it. */
const ABORT_WAIT_MS = 500

/** Timeout for looking a branch up through another session, after its own was lost. */
const LOOKUP_MS_MAX = 5_000

/** The same for a rollback that the driver may have queued behind a stream, which may wait for a lock. */
const BEHIND_STREAM_MS_MAX = 2_000

/**
 * A branch in any SQL database, and its session. Its `BranchState` decides which command may be sent, and the database's `BranchSteps` send
 * it. After an unknown reply the session is closed, and never returns to its pool.
 */
export class BranchLifecycle<Client, Session extends PooledSession> implements BranchSession<Client> {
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
  /** Undefined once the session is released or lost. A lookup or phase two may then take another one. */
  #held: Session | undefined
  #client: Client | undefined
  #state: BranchState = { kind: 'open' }
  #closesAtEnd = false
  #leavesEvidence = false
  #abortWaitMs = ABORT_WAIT_MS

  constructor(parts: BranchParts<Client, Session>) {
    this.gid = parts.gid
    this[LENDABLE] = parts.lendable
    this.#parts = parts
    this.#held = parts.held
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
    return this.#parts.hasServerSessionId ? this.#held?.id : undefined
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

  get hasWritten(): boolean {
    const { effect, mayHaveWritten } = this.#parts.queue.work
    return (effect === undefined ? mayHaveWritten : effect === 'writes') || this.#parts.steps.hasHiddenWrite === true
  }

  get seemsReader(): boolean {
    const { steps, queue } = this.#parts
    return steps.isReadOnly !== undefined && queue.statements > 0 && !this.mayHaveWritten && !this.hasLocks
  }

  get hasLocks(): boolean {
    return this.#parts.queue.work.affectsOthers
  }

  closeAtEnd(): void {
    this.#closesAtEnd = true
  }

  noteBlocked(): void {
    this.#abortWaitMs = 0
  }

  describeWait(): Promise<string | undefined> | undefined {
    const { blockers, queue, held } = this.#parts
    const { kind } = this.#state
    // Deferred constraints may wait in Concordat's own statements.
    if (!queue.isBusy && kind !== 'preparing' && kind !== 'inserting') return undefined
    return blockers?.describe(() => (this.#held === held && !queue.isStopped ? this.sessionId : undefined))
  }

  async preparedBlockers(): Promise<readonly string[]> {
    const { sessionId, underWay } = this
    if (sessionId === undefined || underWay === undefined) return []
    const gids = await this.#parts.blockers?.awaitedBy(sessionId)
    return gids !== undefined && this.underWay === underWay ? gids : []
  }

  beginNow(): Promise<void> | undefined {
    return this.#state.kind === 'open' ? this.#parts.steps.beginNow?.() : undefined
  }

  leaveEvidence(): void {
    this.#leavesEvidence = true
  }

  seal(): void {
    void this.#parts.queue.end()
  }

  async isReadOnly(): Promise<boolean> {
    if (this.#parts.queue.statements === 0) return true
    try {
      return this.#held !== undefined && (await this.#parts.steps.isReadOnly?.(this.#held)) === true
    } catch (error) {
      // The error has aborted the database's transaction, so PREPARE could no longer name the cause.
      this.#parts.queue.work.poison(error)
      return false
    }
  }

  prepareObstacle(): Promise<string | undefined> | undefined {
    return this.#held && this.#parts.steps.prepareObstacle?.(this.#held)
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
    this.#sendPrepare().then(
      (value) => this.#conclude({ kind: 'done', value }),
      (thrown: unknown) => this.#conclude(this.#classify(thrown)),
    )
    return pending.promise
  }

  async insertCommitRow(table: string, row: CommitRow): Promise<InsertResult> {
    const { queue, steps, access, held } = this.#parts
    for (let running = queue.end(); running !== undefined; running = queue.end()) await running
    const obstacle = this.#state.kind === 'open' ? this.#obstacle : new BranchEndedError(this.gid)
    if (obstacle !== undefined) throw obstacle
    assert(steps.insertCommitRow !== undefined, 'only a deciding database gets a commit row')
    const insert = steps.insertCommitRow(held, table, row)
    this.#apply({ kind: 'insert', insert })
    try {
      const result = await insert
      if (this.#state.kind === 'inserting') this.#apply({ kind: 'done' })
      return result
    } catch (error) {
      const { kind } = this.#classify(error)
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
      failure = await this.#sendCommit(waitMs)
    } catch (thrown) {
      this.wasTerminated = this.#held?.wasTerminatedInTransaction?.(thrown) === true
      failure = await this.#afterFailedCommit(thrown)
    }
    this.#release()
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
    const { steps, access } = this.#parts
    const isInDoubt = this.#state.kind === 'inDoubt'
    // A session in which a command still runs must not return to its pool.
    if (isInDoubt && !steps.sessionOwnsBranch) return this.#release()
    this.#discard()
    if (isInDoubt && steps.closingMs !== undefined) await sleep(access.clock, steps.closingMs)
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
    const vote = this.#voteAfter(reply)
    if ('kind' in vote) voted(vote)
    else void vote.then(voted)
  }

  /** Repeating the verb that ends the branch succeeds. The other verb throws BranchEndedError. */
  #finish(verb: PhaseTwoVerb): Promise<SettleResult> {
    const state = this.#state
    switch (state.kind) {
      case 'open':
      case 'inserting':
        return verb === 'ROLLBACK' ? this.#abortOpen() : this.#refuse()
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

  async #abortOpen(): Promise<SettleResult> {
    const running = this.#state.kind === 'inserting' ? this.#state.insert : this.#parts.queue.end()
    this.#apply({ kind: 'rollBack' })
    await (running === undefined ? this.#rollBack() : this.#rollBackAfter(running))
    return { kind: 'done' }
  }

  /**
   * P7: a PREPARE that is never answered (the host is down, or it is queued behind an endless COPY) would hold its
   * session and locks forever. So a rollback closes the session, and the branch is looked up as after a lost connection.
   */
  async #finishAfter(vote: Promise<PrepareResult>, verb: PhaseTwoVerb): Promise<SettleResult> {
    if (verb === 'ROLLBACK' && this.#held?.stream !== undefined) await this.#stopStream()
    if (verb === 'ROLLBACK' && (await waitAtMost(this.#parts.access.clock, PREPARE_WAIT_MS, vote)) === undefined)
      this.#conclude({ kind: 'unknown', cause: new Error(`no answer within ${PREPARE_WAIT_MS} ms`) })
    await vote
    return this.#finish(verb)
  }

  #phaseTwo(vote: PrepareResult, verb: PhaseTwoVerb): Promise<SettleResult> {
    const result = this.#sendPhaseTwo(verb).then((reply) => this.#finished(vote, reply))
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

  /** Why the branch can't commit the work of its own session. */
  get #obstacle(): Error | undefined {
    const { gid, queue, held } = this.#parts
    return this.#held === held ? (queue.work.poisonedBy ?? held.lost) : new BranchEndedError(gid)
  }

  #classify(thrown: unknown): Failure {
    return { kind: this.#parts.access.errors.isRefusal(thrown) ? 'refused' : 'unknown', cause: toError(thrown) }
  }

  /** Sends PREPARE after the last statement. Rejects with the driver's error. */
  #sendPrepare(): Promise<PrepareResult> {
    const { queue, steps, held } = this.#parts
    const running = queue.end()
    if (running !== undefined) return running.then(() => this.#sendPrepare())
    const obstacle = this.#obstacle
    if (obstacle !== undefined) return Promise.resolve({ kind: 'abort', cause: obstacle })
    if (queue.statements > 0 || this.#leavesEvidence) return steps.prepare(held, this.#leavesEvidence)
    // The application sent nothing, so the branch needs no PREPARE.
    return this.#rollBack().then(() => ({ kind: 'readOnly' }))
  }

  /** The vote that follows from the reply to PREPARE. Never rejects. */
  #voteAfter(reply: Reply<PrepareResult>): PrepareResult | Promise<PrepareResult> {
    const { steps, phaseTwo } = this.#parts
    if (reply.kind === 'unknown') return this.#lookUp(reply.cause)
    const vote: PrepareResult =
      reply.kind === 'done' ? reply.value : { kind: 'abort', cause: steps.explainPrepare(reply.cause) }
    if (vote.kind === 'abort') return this.#rollBack().then(() => vote)
    if (vote.kind === 'readOnly' || phaseTwo !== undefined) this.#release()
    return vote
  }

  /** @returns an error if the reply shows no commit. @throws what `#afterFailedCommit` must examine */
  #sendCommit(waitMs: number | undefined): Promise<Error | undefined> {
    const { gid, queue, steps, held } = this.#parts
    const running = queue.end()
    if (running !== undefined) return running.then(() => this.#sendCommit(waitMs))
    if (this.#obstacle !== undefined) throw new BranchAbortedError(gid, { cause: this.#obstacle })
    const answer = steps.commitOnePhase(held)
    return waitMs === undefined ? answer : this.#withTimeout(answer, waitMs + END_MS_MAX)
  }

  /** @returns BranchAbortedError or BranchOutcomeUnknownError; undefined if the commit took effect after all */
  async #afterFailedCommit(cause: unknown): Promise<Error | undefined> {
    const { gid, queue, access, steps } = this.#parts
    if (cause instanceof BranchAbortedError || access.errors.provesNoCommit(cause)) {
      await this.#rollBack()
      const escaped = escapeIn(queue.work.poisonedBy)
      if (escaped !== undefined) return new BranchOutcomeUnknownError(gid, { cause: escaped })
      return cause instanceof BranchAbortedError ? cause : new BranchAbortedError(gid, { cause })
    }
    // The commit may be in progress. Closing its session forces an outcome.
    this.#discard()
    const ask = steps.wasCommitted?.bind(steps)
    const committed = ask && (await withSession(access, LOOKUP_MS_MAX, ask).catch(() => undefined))
    if (committed === undefined) return new BranchOutcomeUnknownError(gid, { cause })
    return committed ? undefined : new BranchAbortedError(gid, { cause })
  }

  /** One attempt of phase two, in another session if this one is gone. */
  async #sendPhaseTwo(verb: PhaseTwoVerb): Promise<Reply<SettleResult>> {
    const { access, steps, phaseTwo } = this.#parts
    try {
      if (this.#held?.lost !== undefined) this.#discard()
      this.#held ??= await (phaseTwo ?? access.driver).acquire()
      const value = await this.#withTimeout(steps.finish(this.#held, verb), END_MS_MAX)
      if (value.kind !== 'busy' || steps.sessionOwnsBranch) this.#release()
      return { kind: 'done', value }
    } catch (thrown) {
      const failure = this.#classify(thrown)
      if (failure.kind === 'unknown') this.#discard()
      return failure
    }
  }

  /** Rolls back although `running` may never end, as when it waits for a row lock. */
  async #rollBackAfter(running: Promise<unknown>): Promise<void> {
    const { gid, queue } = this.#parts
    if (await this.#endsWithin(this.#abortWaitMs, running)) return this.#rollBack()
    queue.stop(new BranchEndedError(gid))
    if (await this.#stops(running)) return this.#rollBack()
    this.#discard()
  }

  /** P10: ends a stream whose reader has gone, because only a rollback in the same session reports an escape. */
  async #stopStream(): Promise<void> {
    const stream = this.#held?.stream
    if (stream === undefined || (await this.#endsWithin(this.#abortWaitMs, stream))) return
    if (!(await this.#stops(stream))) this.#discard()
  }

  /** Rolls an unprepared branch back. If that fails, the session is closed, and the server does it. */
  async #rollBack(): Promise<void> {
    if (this.#held?.stream !== undefined) await this.#stopStream()
    const held = this.#held
    if (held === undefined) return
    const { queue, steps } = this.#parts
    queue.work.rollbacks += 1
    try {
      await this.#withTimeout(steps.rollBack(held), queue.work.hasStreamed ? BEHIND_STREAM_MS_MAX : END_MS_MAX)
      if (this.#held === held) this.#release()
    } catch {
      if (this.#held === held) this.#discard()
    }
  }

  /** The next user of the session must not find this one's settings, locks and temporary tables. */
  #release(): void {
    this.#letGo((held) => {
      if (held.lost !== undefined || this.#closesAtEnd) held.discard()
      else if (!this.#parts.queue.work.changesSession) held.release()
      else if (held.renew === undefined) held.discard()
      else held.renew()
    })
  }

  #discard(): void {
    this.#letGo((held) => held.discard())
  }

  #letGo(end: (held: Session) => void): void {
    const held = this.#held
    this.#held = undefined
    try {
      if (held !== undefined) end(held)
    } catch (error) {
      // A pool calls the application's listeners here. Their errors say nothing about the branch.
      const { resource } = this.#parts.access
      warn(silentLogger, {}, `the pool of "${resource}" failed to take a session back: ${toError(error).message}`)
    }
  }

  /** The answer to PREPARE is lost. Only finding the branch proves anything: a PREPARE may still be in flight. */
  async #lookUp(cause: Error): Promise<PrepareResult> {
    const { access, steps, phaseTwo } = this.#parts
    this.#discard()
    try {
      const acquiring = access.driver.acquire()
      const session = await waitAtMost(access.clock, LOOKUP_MS_MAX, acquiring)
      if (session === undefined) {
        acquiring.then((late) => late.release()).catch(() => {})
        return { kind: 'unknown', cause }
      }
      this.#held = session
      const found = await withinTime(access.clock, LOOKUP_MS_MAX, steps.find(session), () => cause)
      if (found === undefined || steps.sessionOwnsBranch || phaseTwo !== undefined) this.#release()
      if (found !== undefined) return found
    } catch {
      this.#discard()
    }
    return { kind: 'unknown', cause }
  }

  /**
   * Asks the server to stop `running`, repeatedly, because a request may precede the statement, and undoing a large one takes time. If the
   * server does not accept a request, only closing the session can stop the statement.
   *
   * @returns whether it has ended, for whatever reason
   */
  async #stops(running: Promise<unknown>): Promise<boolean> {
    const { clock } = this.#parts.access
    const lostAtMs = clock.monotonicMs() + END_MS_MAX
    do {
      const request = this.#held?.interrupt?.()
      if (request === undefined) return false
      await Promise.race([request, Promise.allSettled([running])])
      // A request that arrives late could stop the rollback instead.
      const isAccepted = await waitAtMost(clock, CANCEL_MS_MAX, request)
      if (await this.#endsWithin(CANCEL_MS_MAX, running)) return true
      if (isAccepted !== true) return false
    } while (clock.monotonicMs() < lostAtMs)
    return false
  }

  async #endsWithin(ms: number, running: Promise<unknown>): Promise<boolean> {
    return (await waitAtMost(this.#parts.access.clock, ms, Promise.allSettled([running]))) !== undefined
  }

  /** P8: a socket to a dead host reports nothing for many minutes, and would occupy its slot in the pool. */
  #withTimeout<T>(answer: Promise<T>, ms: number): Promise<T> {
    return withinTime(this.#parts.access.clock, ms, answer)
  }
}
