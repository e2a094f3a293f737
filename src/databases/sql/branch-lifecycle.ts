import { assert, ConcordatError, type Gid, settleWithin, toError, waitAtMost, withinTime } from '../../base/index.ts'
import { LENDABLE, type Lendable } from './ambient/statement-gate.ts'
import type { CommitRow, DeferredCommitRow, InsertResult } from './decisions/decision-store.ts'
import { BranchAbortedError, BranchEndedError, BranchOutcomeUnknownError } from './errors.ts'
import { type Access, type PooledSession, withSession } from './pooled-session.ts'
import type { SettleResult } from './prepared-branches.ts'
import type { PreparedSlotGate } from './prepared-slot-gate.ts'
import type { BranchSession, PrepareResult } from './resource.ts'
import type { StatementQueue } from './statement-queue.ts'

/** The command that ends a prepared branch. */
export type PhaseTwoVerb = 'COMMIT' | 'ROLLBACK'

/** Timeout for looking a branch up through another session, after its own was lost. */
const LOOKUP_MS_MAX = 5_000

/**
 * How long an abort waits for a running statement. One that waits for a row lock may never end. Then its session is
 * closed, and the server rolls back as soon as it notices.
 */
const ABORT_WAIT_MS = 500

/** How long an abort waits for the answer to a PREPARE in flight. */
const PREPARE_WAIT_MS = 2_000

/** After this time without an answer to a commit or a rollback, the session counts as lost. */
const END_MS_MAX = 30_000

/** How long a session that can't be closed stays out of its pool: more than twice the timeout of a cancel request. */
const RETIRE_MS = 5_000

/**
 * The steps that differ between databases. They only send statements and interpret results; `BranchLifecycle` alone
 * releases or closes the session.
 */
export interface BranchSteps<Session extends PooledSession> {
  /**
   * Whether a session is kept for the next attempt while the branch stays prepared. Applies to a session that found the
   * branch after a connection loss, and to one that received `busy`.
   */
  readonly keepsSessionForRetry: boolean
  /** Whether `handOver` closes the session, instead of returning it to its pool. */
  readonly closesAtHandOver: boolean
  /**
   * Phase one. On `abort` the branch is rolled back afterwards; on `readOnly` it has been ended already.
   *
   * @throws what the driver threw: a refusal is an abort, anything else leaves open whether the branch is prepared
   */
  prepare(held: Session): Promise<PrepareResult>
  /**
   * Whether `prepare` would vote read-only although the branch sent statements. Default: false. @throws what the driver
   * threw
   */
  isReadOnly?(held: Session): Promise<boolean>
  /** Converts a refused PREPARE into an error that explains it. */
  explainPrepare(refusal: unknown): Error
  /** See `BranchSession`. */
  prepareObstacle?(held: Session): Promise<string | undefined> | undefined
  /** See `DecisionStore`. @throws what the driver threw */
  insertCommitRow?(held: Session, table: string, row: CommitRow): Promise<InsertResult>
  /** See `DecisionStore`. */
  deferCommitRow?(table: string, row: CommitRow): DeferredCommitRow | undefined
  /**
   * @returns an error if the result shows that the commit did not succeed
   * @throws what the driver threw: a refusal is an abort, anything else leaves the outcome unknown
   */
  commitOnePhase(held: Session): Promise<Error | undefined>
  /**
   * Checks from another session whether a one-phase commit with an unknown outcome took effect. Waits for it to end.
   *
   * @returns undefined if there is no evidence. Absent if the database never has any
   */
  wasCommitted?(session: Session): Promise<boolean | undefined>
  /** The branch's vote when the database lists it as prepared; undefined when it does not. */
  find(session: Session): Promise<PrepareResult | undefined>
  /** Phase two. @throws what the driver threw when the answer is not a `SettleResult` */
  finish(session: Session, verb: PhaseTwoVerb): Promise<SettleResult>
  /**
   * Rolls back an unprepared branch.
   * @throws what the driver threw; the session is then closed, and the server does it
   */
  rollBack(held: Session): Promise<void>
}

export interface BranchParts<Client, Session extends PooledSession> {
  readonly gid: Gid
  /** Creates the driver's client as the application sees it. Plain calls use `lendable` instead, which is cheaper. */
  readonly guard: () => Client
  readonly lendable?: Lendable | undefined
  readonly queue: StatementQueue
  readonly access: Access<Session>
  /** The session in which the branch has begun. */
  readonly held: Session
  readonly steps: BranchSteps<Session>
  /** Whether the driver's session id is the server's own, rather than a proxy's. */
  readonly hasServerSessionId: boolean
  /** Counts the branches of this process that are prepared. */
  readonly slots?: Pick<PreparedSlotGate, 'increment' | 'decrement'> | undefined
  /** A separate source of sessions for phase two. If set, the branch's own session is released after PREPARE. */
  readonly phaseTwo?: { acquire(): Promise<Session> } | undefined
}

/**
 * The lifecycle of a branch, the same in every database: open, prepared, finished.
 *
 * 1. It is prepared at most once; until it is finished, every caller gets the same vote.
 * 2. Its outcome is final: repeating the same verb succeeds, and the other verb throws BranchEndedError.
 * 3. At most one phase two runs at a time.
 * 4. A lost session is closed and never returns to its pool.
 */
export class BranchLifecycle<Client, Session extends PooledSession> implements BranchSession<Client> {
  static readonly #SESSION: PropertyDescriptor = {
    enumerable: true,
    get(this: BranchLifecycle<unknown, PooledSession>) {
      this.#client ??= this.#guard()
      return this.#client
    },
  }

  readonly gid: Gid
  declare readonly session: Client
  readonly [LENDABLE]: Lendable | undefined
  readonly #guard: () => Client
  #client: Client | undefined
  readonly #queue: StatementQueue
  readonly #access: Access<Session>
  readonly #steps: BranchSteps<Session>
  readonly #tellsSession: boolean
  readonly #slots: BranchParts<Client, Session>['slots']
  readonly #phaseTwo: BranchParts<Client, Session>['phaseTwo']
  /** Undefined once the session is released or lost. */
  #held: Session | undefined
  #prepared: Promise<PrepareResult> | undefined
  /** The result of `#prepared`. */
  #vote: PrepareResult | undefined
  /** Stops waiting for PREPARE. Defined only while PREPARE is in flight. */
  #giveUp: ((cause: Error) => void) | undefined
  #finished: PhaseTwoVerb | undefined
  #closesAtEnd = false
  /** The insert of the commit row, while it runs. */
  #inserting: Promise<unknown> | undefined
  /** The running phase two. */
  #finishing: { readonly verb: PhaseTwoVerb; readonly result: Promise<SettleResult> } | undefined

  constructor({
    gid,
    guard,
    lendable,
    queue,
    access,
    held,
    steps,
    hasServerSessionId,
    slots,
    phaseTwo,
  }: BranchParts<Client, Session>) {
    this.gid = gid
    this[LENDABLE] = lendable
    this.#guard = guard
    // On the object itself, so that a copy (`{ ...branch }`) has it too.
    Object.defineProperty(this, 'session', BranchLifecycle.#SESSION)
    this.#queue = queue
    this.#access = access
    this.#steps = steps
    this.#tellsSession = hasServerSessionId
    this.#slots = slots
    this.#phaseTwo = phaseTwo
    this.#held = held
  }

  get poisonedBy(): Error | undefined {
    return this.#queue.work.poisonedBy
  }

  get isBusy(): boolean {
    return this.#queue.isBusy
  }

  get sessionId(): string | undefined {
    return this.#tellsSession ? this.#held?.id : undefined
  }

  get underWay(): number | undefined {
    return this.#queue.underWay
  }

  get onlyLocks(): boolean {
    const { affectsOthers, mayHaveWritten } = this.#queue.work
    return affectsOthers && !mayHaveWritten
  }

  get mayHaveWritten(): boolean {
    return this.#queue.work.mayHaveWritten
  }

  get hasLocks(): boolean {
    return this.#queue.work.affectsOthers
  }

  closeAtEnd(): void {
    this.#closesAtEnd = true
  }

  seal(): void {
    void this.#queue.end()
  }

  async isReadOnly(): Promise<boolean> {
    if (this.#queue.statements === 0) return true
    const held = this.#held
    return held !== undefined && (await this.#steps.isReadOnly?.(held).catch(() => false)) === true
  }

  prepare(): Promise<PrepareResult> {
    if (this.#finished !== undefined) return Promise.resolve({ kind: 'abort', cause: new BranchEndedError(this.gid) })
    this.#prepared ??= this.#prepareOnce()
    return this.#prepared
  }

  prepareObstacle(): Promise<string | undefined> | undefined {
    return this.#held && this.#steps.prepareObstacle?.(this.#held)
  }

  insertCommitRow(table: string, row: CommitRow): Promise<InsertResult> {
    const running = this.#queue.end()
    if (running !== undefined) return running.then(() => this.insertCommitRow(table, row))
    const held = this.#held
    if (held === undefined || this.#prepared !== undefined || this.#finished !== undefined)
      return Promise.reject(new BranchEndedError(this.gid))
    const failure = this.poisonedBy ?? held.lost
    if (failure !== undefined) return Promise.reject(failure)
    assert(this.#steps.insertCommitRow !== undefined, 'only a deciding database gets a commit row')
    const inserting = this.#steps.insertCommitRow(held, table, row)
    this.#inserting = inserting
    return inserting.then(
      (result) => {
        this.#inserting = undefined
        return result
      },
      (error: unknown) => {
        this.#inserting = undefined
        const isLost = !(error instanceof ConcordatError) && !this.#access.errors.isRefusal(error)
        throw isLost ? this.#access.errors.explainAccess(this.#access.resource, error) : error
      },
    )
  }

  deferCommitRow(table: string, row: CommitRow): DeferredCommitRow | undefined {
    return this.#steps.deferCommitRow?.(table, row)
  }

  async commitOnePhase(waitMs?: number): Promise<void> {
    const held = this.#held
    if (held === undefined || this.#prepared !== undefined || this.#finished !== undefined) {
      throw new BranchEndedError(this.gid)
    }
    this.#finished = 'COMMIT'
    const running = this.#queue.end()
    if (running !== undefined) await running
    const cause = this.poisonedBy ?? held.lost
    if (cause !== undefined) {
      await this.#rollBack()
      throw new BranchAbortedError(this.gid, { cause })
    }
    let failure: Error | undefined
    try {
      const answer = this.#steps.commitOnePhase(held)
      failure = await (waitMs === undefined ? answer : this.#withTimeout(answer, waitMs + END_MS_MAX))
    } catch (thrown) {
      await this.#assertCommitted(thrown)
    }
    this.#release()
    if (failure !== undefined) throw failure
  }

  commit(): Promise<SettleResult> {
    return this.#finish('COMMIT')
  }

  abort(): Promise<SettleResult> {
    return this.#finish('ROLLBACK')
  }

  async handOver(): Promise<void> {
    if (this.#prepared === undefined) await this.abort().catch(() => {})
    else await this.#prepared
    if (this.#steps.closesAtHandOver) this.#discard()
    else this.#release()
  }

  #prepareOnce(): Promise<PrepareResult> {
    return new Promise((resolve) => {
      const answered = (vote: PrepareResult): void => {
        this.#vote = vote
        if (vote.kind === 'commit') this.#slots?.increment()
        resolve(vote)
      }
      const failed = (error: unknown): void => {
        const isRefusal = this.#access.errors.isRefusal(error)
        const vote = isRefusal ? this.#aborted(this.#steps.explainPrepare(error)) : this.#findAfterLoss(toError(error))
        void vote.then(answered)
      }
      // Only the first result counts: the answer, an error, or giving up.
      const first =
        <T>(end: (value: T) => void) =>
        (value: T): void => {
          if (this.#giveUp === undefined) return
          this.#giveUp = undefined
          end(value)
        }
      this.#giveUp = first(failed)
      const held = this.#held
      const voted = (vote: PrepareResult): void => {
        // If PREPARE was abandoned meanwhile, its session was closed and `#held` is a different one.
        if (this.#held === held && vote.kind === 'abort') return void this.#aborted(vote.cause).then(first(answered))
        try {
          if (this.#held === held && (vote.kind === 'readOnly' || this.#phaseTwo !== undefined)) this.#release()
          first(answered)(vote)
        } catch (error) {
          // A pool calls the application's listeners when it takes a session back.
          first(failed)(error)
        }
      }
      this.#prepareIn(held).then(voted, first(failed))
    })
  }

  #prepareIn(held: Session | undefined): Promise<PrepareResult> {
    const running = this.#queue.end()
    if (running !== undefined) return running.then(() => this.#prepareIn(held))
    if (held === undefined || this.#held !== held)
      return Promise.resolve({ kind: 'abort', cause: new BranchEndedError(this.gid) })
    const failure = this.poisonedBy ?? held.lost
    if (failure !== undefined) return Promise.resolve({ kind: 'abort', cause: failure })
    // The application sent nothing, so the branch needs no PREPARE.
    if (this.#queue.statements === 0) return this.#rollBack().then(() => ({ kind: 'readOnly' }))
    return this.#steps.prepare(held)
  }

  /** After a one-phase commit has thrown `cause`. @throws BranchAbortedError, BranchOutcomeUnknownError */
  async #assertCommitted(cause: unknown): Promise<void> {
    if (cause instanceof BranchAbortedError || this.#access.errors.provesNoCommit(cause)) {
      await this.#rollBack()
      throw cause instanceof BranchAbortedError ? cause : new BranchAbortedError(this.gid, { cause })
    }
    // The commit may be in progress. Closing its session forces an outcome.
    this.#discard()
    const committed = await this.#verifyCommit()
    if (committed === undefined) throw new BranchOutcomeUnknownError(this.gid, { cause })
    if (!committed) throw new BranchAbortedError(this.gid, { cause })
  }

  async #verifyCommit(): Promise<boolean | undefined> {
    if (this.#steps.wasCommitted === undefined) return undefined
    return withSession(this.#access, LOOKUP_MS_MAX, async (session) => this.#steps.wasCommitted?.(session)).catch(
      () => undefined,
    )
  }

  /** The answer to PREPARE is lost. Only finding the branch proves anything: a PREPARE may still be in flight. */
  async #findAfterLoss(cause: Error): Promise<PrepareResult> {
    this.#discard()
    try {
      const acquiring = this.#access.driver.acquire()
      const session = await waitAtMost(this.#access.clock, LOOKUP_MS_MAX, acquiring)
      if (session === undefined) {
        acquiring.then((late) => late.release()).catch(() => {})
        return { kind: 'unknown', cause }
      }
      this.#held = session
      const found = await withinTime(this.#access.clock, LOOKUP_MS_MAX, this.#steps.find(session), () => cause)
      if (found === undefined || !this.#steps.keepsSessionForRetry || this.#phaseTwo !== undefined) this.#release()
      if (found !== undefined) return found
    } catch {
      this.#discard()
    }
    return { kind: 'unknown', cause }
  }

  #finish(verb: PhaseTwoVerb): Promise<SettleResult> {
    return this.#vote?.kind === 'commit' && this.#finished === undefined
      ? this.#finishOnce(verb)
      : this.#finishInAnyState(verb)
  }

  async #finishInAnyState(verb: PhaseTwoVerb): Promise<SettleResult> {
    if (this.#finished !== undefined) return this.#repeat(verb)
    if (this.#prepared === undefined) {
      if (verb === 'COMMIT') throw new BranchEndedError(this.gid)
      this.#finished = verb
      const running = this.#queue.end() ?? this.#inserting?.catch(() => {})
      if (running !== undefined) await waitAtMost(this.#access.clock, ABORT_WAIT_MS, running)
      if (this.#queue.isBusy || this.#inserting !== undefined) this.#discard()
      else await this.#rollBack()
      return { kind: 'done' }
    }
    if (verb === 'ROLLBACK' && this.#giveUp !== undefined) await this.#abandonPrepare(this.#prepared)
    const vote = this.#vote ?? (await this.#prepared)
    if (vote.kind === 'readOnly') return { kind: 'done' }
    if (vote.kind === 'abort') {
      if (verb === 'COMMIT') throw new BranchEndedError(this.gid)
      return { kind: 'done' }
    }
    return this.#finishOnce(verb)
  }

  /**
   * P7: a PREPARE that is never answered (the host is down, or it is queued behind an endless COPY) would hold its
   * session and locks forever. So the session is closed, and the branch is looked up as after a lost connection.
   */
  async #abandonPrepare(prepared: Promise<PrepareResult>): Promise<void> {
    await waitAtMost(this.#access.clock, PREPARE_WAIT_MS, prepared)
    this.#giveUp?.(new Error(`no answer within ${PREPARE_WAIT_MS} ms`))
  }

  #repeat(verb: PhaseTwoVerb): SettleResult {
    if (this.#finished !== verb) throw new BranchEndedError(this.gid)
    return { kind: 'done' }
  }

  /** One at a time: a retry in the same session could still be in flight when the session returns to its pool. */
  #finishOnce(verb: PhaseTwoVerb): Promise<SettleResult> {
    this.#finishing ??= { verb, result: this.#finishPrepared(verb) }
    return this.#finishing.verb === verb ? this.#finishing.result : Promise.reject(new BranchEndedError(this.gid))
  }

  #finishPrepared(verb: PhaseTwoVerb): Promise<SettleResult> {
    const { resource, driver, errors, clock } = this.#access
    return new Promise((resolve, reject) => {
      const failed = (error: unknown): void => {
        this.#finishing = undefined
        if (!errors.isRefusal(error)) this.#discard()
        reject(errors.explainAccess(resource, error))
      }
      const answered = (result: SettleResult): void => {
        this.#finishing = undefined
        if (result.kind === 'done') {
          this.#finished = verb
          if (this.#vote?.kind === 'commit') this.#slots?.decrement()
        }
        try {
          if (result.kind !== 'busy' || !this.#steps.keepsSessionForRetry) this.#release()
          resolve(result)
        } catch (error) {
          failed(error)
        }
      }
      const send = (held: Session): void => {
        this.#held = held
        settleWithin(clock, END_MS_MAX, this.#steps.finish(held, verb), answered, failed)
      }
      if (this.#held?.lost !== undefined) this.#discard()
      if (this.#held !== undefined) send(this.#held)
      else (this.#phaseTwo ?? driver).acquire().then(send).catch(failed)
    })
  }

  async #aborted(cause: Error): Promise<PrepareResult> {
    await this.#rollBack()
    return { kind: 'abort', cause }
  }

  /** A session that can't be rolled back is closed; the server then does it. */
  async #rollBack(): Promise<void> {
    const held = this.#held
    if (held === undefined) return
    this.#queue.work.rollbacks += 1
    try {
      await this.#withTimeout(this.#steps.rollBack(held))
      this.#release()
    } catch {
      this.#discard()
    }
  }

  /** P8: a socket to a dead host reports nothing for many minutes, and would occupy its slot in the pool. */
  #withTimeout<T>(answer: Promise<T>, ms = END_MS_MAX): Promise<T> {
    return withinTime(this.#access.clock, ms, answer, () => new Error(`no answer within ${ms} ms`))
  }

  #release(): void {
    const held = this.#held
    this.#held = undefined
    if (held === undefined) return
    if (held.lost !== undefined) held.discard()
    else if (this.#closesAtEnd) this.#retire(held)
    else this.#giveBack(held)
  }

  /** Keeps the session from other transactions, because a coordinator may be about to cancel a statement in it. */
  #retire(held: Session): void {
    if (held.closesBadly !== true) held.discard()
    else this.#access.clock.after(RETIRE_MS, () => this.#giveBack(held))
  }

  /** The next user of the session must not find this one's settings, locks and temporary tables. */
  #giveBack(held: Session): void {
    if (!this.#queue.work.changesSession) held.release()
    else if (held.renew === undefined) held.discard()
    else held.renew()
  }

  #discard(): void {
    this.#held?.discard()
    this.#held = undefined
  }
}
