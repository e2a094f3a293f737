import { type Gid, toError, waitAtMost, withinTime } from '../../base/index.ts'
import { BranchAbortedError, BranchEndedError, BranchOutcomeUnknownError } from './errors.ts'
import { type Access, callIn, type PooledSession } from './pooled-session.ts'
import type { SettleResult } from './prepared-branches.ts'
import type { SlotGate } from './prepared-slot-gate.ts'
import type { BranchSession, PrepareResult } from './resource.ts'
import type { StatementQueue } from './statement-queue.ts'

/** How a prepared branch ends. */
export type Verb = 'COMMIT' | 'ROLLBACK'

/** How long a branch looks for itself through another session, after its own was lost. */
const LOOK_MS_MAX = 5_000

/**
 * How long an abort waits for a running statement. One that waits for a row lock may never end. Then its session is
 * closed, and the server rolls back as soon as it notices.
 */
const ABORT_WAIT_MS = 500

/** How long an abort waits for the answer to a PREPARE that is under way. */
const PREPARE_WAIT_MS = 2_000

/** After this time without an answer to a commit or a rollback, the session counts as lost. */
const END_MS_MAX = 30_000

/** How long a session that can't be closed is kept: more than twice as long as a command to end its statement may take. */
const RETIRE_MS = 5_000

/**
 * The steps of a branch's life that databases take differently. They send statements and read answers; the session is
 * given back or closed by `BranchLife` alone.
 */
export interface BranchSteps<Session extends PooledSession> {
  /**
   * Whether a session is kept for the next attempt while the branch stays prepared: one that found the branch again, or
   * one that was answered `busy`.
   */
  readonly keepsWaitingSession: boolean
  /** Whether `handOver` closes the session, rather than giving it back to its pool. */
  readonly closesAtHandOver: boolean
  /**
   * Phase one. On `abort` the branch is rolled back afterwards; on `readOnly` it has been ended already.
   *
   * @throws what the driver threw: a refusal is an abort, anything else leaves open whether the branch is prepared
   */
  prepare(held: Session): Promise<PrepareResult>
  /** Whether `prepare` would vote read-only although the branch sent statements. Left out: never. @throws what the driver threw */
  isReadOnly?(held: Session): Promise<boolean>
  /** Why `prepare` was refused, in plain words. */
  explainPrepare(refusal: unknown): Error
  /**
   * @returns what the answer tells against the commit, when it does
   * @throws what the driver threw: a refusal is an abort, anything else leaves the outcome open
   */
  commitOnePhase(held: Session): Promise<Error | undefined>
  /**
   * Whether a one-phase commit without a clear answer was carried out, seen from another session. Waits for its end.
   *
   * @returns undefined when nothing proves it. Left out: nothing ever does
   */
  wasCommitted?(session: Session): Promise<boolean | undefined>
  /** The branch's vote when the database lists it as prepared; undefined when it does not. */
  find(session: Session): Promise<PrepareResult | undefined>
  /** Phase two. @throws what the driver threw when the answer is not a `SettleResult` */
  settle(session: Session, verb: Verb): Promise<SettleResult>
  /** Rolls back an unprepared branch. @throws what the driver threw; the session is then closed, and the server does it */
  rollBack(held: Session): Promise<void>
}

/** What a branch is made of. */
export interface BranchParts<Client, Session extends PooledSession> {
  readonly gid: Gid
  /** The driver's own client, as the application uses it. */
  readonly client: Client
  readonly queue: StatementQueue
  readonly access: Access<Session>
  /** The session in which the branch has begun. */
  readonly held: Session
  readonly steps: BranchSteps<Session>
  /** Whether the session's number is the database's own; see `tellsSession`. */
  readonly tellsSession: boolean
  /** Counts the branches of this process that are prepared. */
  readonly slots?: Pick<SlotGate, 'took' | 'gave'> | undefined
  /** Where phase two takes its session from, when not from the pool of the branch. The branch's own is free after PREPARE then. */
  readonly phaseTwo?: { acquire(): Promise<Session> } | undefined
}

/**
 * The life of a branch, the same in every database: open, prepared, settled.
 *
 * 1. It is prepared at most once; until it is settled every caller gets the same vote.
 * 2. Once settled it never changes its mind: the same verb again is done, the other one throws BranchEndedError.
 * 3. Only one phase two is under way at a time.
 * 4. A lost session is closed and never goes back to its pool.
 */
export class BranchLife<Client, Session extends PooledSession> implements BranchSession<Client> {
  readonly gid: Gid
  readonly session: Client
  readonly #queue: StatementQueue
  readonly #access: Access<Session>
  readonly #steps: BranchSteps<Session>
  readonly #tellsSession: boolean
  readonly #slots: BranchParts<Client, Session>['slots']
  readonly #phaseTwo: BranchParts<Client, Session>['phaseTwo']
  /** Undefined once the session has gone back or is lost. */
  #held: Session | undefined
  #prepared: Promise<PrepareResult> | undefined
  /** The result of `#prepared`. */
  #vote: PrepareResult | undefined
  /** While PREPARE has no answer: stops waiting for it. */
  #giveUp: ((cause: Error) => void) | undefined
  #settled: Verb | undefined
  #closesAtEnd = false
  /** Phase two while it is under way. */
  #settling: { readonly verb: Verb; readonly result: Promise<SettleResult> } | undefined

  constructor({
    gid,
    client,
    queue,
    access,
    held,
    steps,
    tellsSession,
    slots,
    phaseTwo,
  }: BranchParts<Client, Session>) {
    this.gid = gid
    this.session = client
    this.#queue = queue
    this.#access = access
    this.#steps = steps
    this.#tellsSession = tellsSession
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
    const { bindsOthers, mayHaveWritten } = this.#queue.work
    return bindsOthers && !mayHaveWritten
  }

  get hasLocks(): boolean {
    return this.#queue.work.bindsOthers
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
    if (this.#settled !== undefined) return Promise.resolve({ kind: 'abort', cause: new BranchEndedError(this.gid) })
    this.#prepared ??= this.#prepareOnce()
    return this.#prepared
  }

  async commitOnePhase(waitMs?: number): Promise<void> {
    const held = this.#held
    if (held === undefined || this.#prepared !== undefined || this.#settled !== undefined) {
      throw new BranchEndedError(this.gid)
    }
    this.#settled = 'COMMIT'
    await this.#queue.end()
    const spoilt = this.poisonedBy ?? held.lost
    if (spoilt !== undefined) {
      await this.#rollBack()
      throw new BranchAbortedError(this.gid, { cause: spoilt })
    }
    const failure = await this.#commitOnePhaseIn(held, waitMs)
    this.#release()
    if (failure !== undefined) throw failure
  }

  commit(): Promise<SettleResult> {
    return this.#settle('COMMIT')
  }

  abort(): Promise<SettleResult> {
    return this.#settle('ROLLBACK')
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
        if (vote.kind === 'commit') this.#slots?.took()
        resolve(vote)
      }
      const failed = (error: unknown): void => {
        const isRefusal = this.#access.errors.isRefusal(error)
        const vote = isRefusal ? this.#aborted(this.#steps.explainPrepare(error)) : this.#lookAfterLoss(toError(error))
        void vote.then(answered)
      }
      // What comes after the first end of the PREPARE is too late.
      const first =
        <T>(end: (value: T) => void) =>
        (value: T): void => {
          if (this.#giveUp === undefined) return
          this.#giveUp = undefined
          end(value)
        }
      this.#giveUp = first(failed)
      this.#prepareIn(this.#held).then(first(answered), first(failed))
    })
  }

  async #prepareIn(held: Session | undefined): Promise<PrepareResult> {
    const running = this.#queue.end()
    if (running !== undefined) await running
    const spoilt = this.poisonedBy ?? held?.lost
    // Given up meanwhile, here and below: the session was closed, and what is held now is another one.
    if (held === undefined || this.#held !== held) return { kind: 'abort', cause: new BranchEndedError(this.gid) }
    if (spoilt !== undefined) return this.#aborted(spoilt)
    // The application sent nothing, so the branch needs no PREPARE.
    if (this.#queue.statements === 0) {
      await this.#rollBack()
      return { kind: 'readOnly' }
    }
    const vote = await this.#steps.prepare(held)
    if (this.#held !== held) return vote
    if (vote.kind === 'abort') return this.#aborted(vote.cause)
    if (vote.kind === 'readOnly' || this.#phaseTwo !== undefined) this.#release()
    return vote
  }

  async #commitOnePhaseIn(held: Session, waitMs: number | undefined): Promise<Error | undefined> {
    try {
      const answer = this.#steps.commitOnePhase(held)
      return await (waitMs === undefined ? answer : this.#inTime(answer, waitMs + END_MS_MAX))
    } catch (cause) {
      if (cause instanceof BranchAbortedError || this.#access.errors.provesNoCommit(cause)) {
        await this.#rollBack()
        throw cause instanceof BranchAbortedError ? cause : new BranchAbortedError(this.gid, { cause })
      }
      // The commit may be half done. The end of its session settles it, one way or the other.
      this.#discard()
      const committed = await this.#lookForCommit()
      if (committed === undefined) throw new BranchOutcomeUnknownError(this.gid, { cause })
      if (!committed) throw new BranchAbortedError(this.gid, { cause })
      return undefined
    }
  }

  async #lookForCommit(): Promise<boolean | undefined> {
    if (this.#steps.wasCommitted === undefined) return undefined
    return callIn(this.#access, LOOK_MS_MAX, async (session) => this.#steps.wasCommitted?.(session)).catch(
      () => undefined,
    )
  }

  /** The answer to PREPARE is lost. Only finding the branch proves anything: a PREPARE may still be on its way. */
  async #lookAfterLoss(cause: Error): Promise<PrepareResult> {
    this.#discard()
    try {
      const acquiring = this.#access.driver.acquire()
      const session = await waitAtMost(this.#access.clock, LOOK_MS_MAX, acquiring)
      if (session === undefined) {
        acquiring.then((late) => late.release()).catch(() => {})
        return { kind: 'unknown', cause }
      }
      this.#held = session
      const found = await withinTime(this.#access.clock, LOOK_MS_MAX, this.#steps.find(session), () => cause)
      if (found === undefined || !this.#steps.keepsWaitingSession || this.#phaseTwo !== undefined) this.#release()
      if (found !== undefined) return found
    } catch {
      this.#discard()
    }
    return { kind: 'unknown', cause }
  }

  async #settle(verb: Verb): Promise<SettleResult> {
    if (this.#settled !== undefined) return this.#repeat(verb)
    if (this.#prepared === undefined) {
      if (verb === 'COMMIT') throw new BranchEndedError(this.gid)
      this.#settled = verb
      const running = this.#queue.end()
      if (running !== undefined) await waitAtMost(this.#access.clock, ABORT_WAIT_MS, running)
      if (this.#queue.isBusy) this.#discard()
      else await this.#rollBack()
      return { kind: 'done' }
    }
    if (verb === 'ROLLBACK' && this.#giveUp !== undefined) await this.#endPrepare(this.#prepared)
    const vote = this.#vote ?? (await this.#prepared)
    if (vote.kind === 'readOnly') return { kind: 'done' }
    if (vote.kind === 'abort') {
      if (verb === 'COMMIT') throw new BranchEndedError(this.gid)
      return { kind: 'done' }
    }
    return this.#settleOnce(verb)
  }

  /**
   * P7: a PREPARE that is never answered (the machine is gone, or it stands behind a COPY without an end) would keep
   * its session, and the branch its locks. Without it the branch is looked for like one whose connection was lost.
   */
  async #endPrepare(prepared: Promise<PrepareResult>): Promise<void> {
    await waitAtMost(this.#access.clock, PREPARE_WAIT_MS, prepared)
    this.#giveUp?.(new Error(`no answer within ${PREPARE_WAIT_MS} ms`))
  }

  #repeat(verb: Verb): SettleResult {
    if (this.#settled !== verb) throw new BranchEndedError(this.gid)
    return { kind: 'done' }
  }

  /** One at a time: a repeat in the same session could still be on its way when that is back in its pool. */
  #settleOnce(verb: Verb): Promise<SettleResult> {
    this.#settling ??= { verb, result: this.#settlePrepared(verb) }
    if (this.#settling.verb !== verb) throw new BranchEndedError(this.gid)
    return this.#settling.result
  }

  async #settlePrepared(verb: Verb): Promise<SettleResult> {
    const { resource, driver, errors } = this.#access
    try {
      if (this.#held?.lost !== undefined) this.#discard()
      this.#held ??= await (this.#phaseTwo ?? driver).acquire()
      const result = await this.#inTime(this.#steps.settle(this.#held, verb))
      if (result.kind === 'done') {
        this.#settled = verb
        if (this.#vote?.kind === 'commit') this.#slots?.gave()
      }
      if (result.kind !== 'busy' || !this.#steps.keepsWaitingSession) this.#release()
      return result
    } catch (error) {
      if (!errors.isRefusal(error)) this.#discard()
      throw errors.explainAccess(resource, error)
    } finally {
      this.#settling = undefined
    }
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
      await this.#inTime(this.#steps.rollBack(held))
      this.#release()
    } catch {
      this.#discard()
    }
  }

  /** P8: the socket to a machine that is gone reports nothing for many minutes, and would keep its place in the pool. */
  #inTime<T>(answer: Promise<T>, ms = END_MS_MAX): Promise<T> {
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

  /** A coordinator may still be about to end a statement in it. */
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
