import { silentLogger, toError, waitAtMost, warn, withinTime } from '../../../base/index.ts'
import { BranchAbortedError, BranchEndedError, BranchOutcomeUnknownError, escapeIn } from '../errors.ts'
import { CANCEL_MS_MAX, END_MS_MAX, type PooledSession, withSession } from '../pooled-session.ts'
import type { SettleResult } from '../prepared-branches.ts'
import type { PrepareResult } from '../resource.ts'
import type { Failure, Reply } from './branch-state.ts'
import type { BranchParts, PhaseTwoVerb } from './branch-steps.ts'

/** How long an abort waits for a running statement, before it has the server stop it. */
const ABORT_WAIT_MS = 500

/** Timeout for looking a branch up through another session, after its own was lost. */
const LOOKUP_MS_MAX = 5_000

/** The same for a rollback that the driver may have queued behind a stream, which may wait for a lock. */
const BEHIND_STREAM_MS_MAX = 2_000

/**
 * The session of a branch. Sends the commands that end the branch, and classifies their replies. After an unknown reply the
 * session is closed, and never returns to its pool.
 */
export class BranchConnection<Session extends PooledSession> {
  /** See `WatchedSession.closeAtEnd`. */
  closesAtEnd = false
  abortWaitMs = ABORT_WAIT_MS
  readonly #parts: BranchParts<unknown, Session>
  #held: Session | undefined

  constructor(parts: BranchParts<unknown, Session>) {
    this.#parts = parts
    this.#held = parts.held
  }

  /** Undefined once the session is released or lost. A lookup or phase two may then take another one. */
  get held(): Session | undefined {
    return this.#held
  }

  /** Why the branch can't commit the work of its own session. */
  get obstacle(): Error | undefined {
    const { gid, queue, held } = this.#parts
    return this.#held === held ? (queue.work.poisonedBy ?? held.lost) : new BranchEndedError(gid)
  }

  classify(thrown: unknown): Failure {
    return { kind: this.#parts.access.errors.isRefusal(thrown) ? 'refused' : 'unknown', cause: toError(thrown) }
  }

  /** Sends PREPARE after the last statement. Rejects with the driver's error. */
  prepare(): Promise<PrepareResult> {
    const { queue, steps, held } = this.#parts
    const running = queue.end()
    if (running !== undefined) return running.then(() => this.prepare())
    const { obstacle } = this
    if (obstacle !== undefined) return Promise.resolve({ kind: 'abort', cause: obstacle })
    if (queue.statements > 0) return steps.prepare(held)
    // The application sent nothing, so the branch needs no PREPARE.
    return this.rollBack().then(() => ({ kind: 'readOnly' }))
  }

  /** The vote that follows from the reply to PREPARE. Never rejects. */
  voteAfter(reply: Reply<PrepareResult>): PrepareResult | Promise<PrepareResult> {
    const { steps, phaseTwo } = this.#parts
    if (reply.kind === 'unknown') return this.#lookUp(reply.cause)
    const vote: PrepareResult =
      reply.kind === 'done' ? reply.value : { kind: 'abort', cause: steps.explainPrepare(reply.cause) }
    if (vote.kind === 'abort') return this.rollBack().then(() => vote)
    if (vote.kind === 'readOnly' || phaseTwo !== undefined) this.release()
    return vote
  }

  /** @returns an error if the reply shows no commit. @throws what `afterFailedCommit` must examine */
  commitOnePhase(waitMs: number | undefined): Promise<Error | undefined> {
    const { gid, queue, steps, held } = this.#parts
    const running = queue.end()
    if (running !== undefined) return running.then(() => this.commitOnePhase(waitMs))
    if (this.obstacle !== undefined) throw new BranchAbortedError(gid, { cause: this.obstacle })
    const answer = steps.commitOnePhase(held)
    return waitMs === undefined ? answer : this.#withTimeout(answer, waitMs + END_MS_MAX)
  }

  /** @returns BranchAbortedError or BranchOutcomeUnknownError; undefined if the commit took effect after all */
  async afterFailedCommit(cause: unknown): Promise<Error | undefined> {
    const { gid, queue, access, steps } = this.#parts
    if (cause instanceof BranchAbortedError || access.errors.provesNoCommit(cause)) {
      await this.rollBack()
      const escaped = escapeIn(queue.work.poisonedBy)
      if (escaped !== undefined) return new BranchOutcomeUnknownError(gid, { cause: escaped })
      return cause instanceof BranchAbortedError ? cause : new BranchAbortedError(gid, { cause })
    }
    // The commit may be in progress. Closing its session forces an outcome.
    this.discard()
    const ask = steps.wasCommitted?.bind(steps)
    const committed = ask && (await withSession(access, LOOKUP_MS_MAX, ask).catch(() => undefined))
    if (committed === undefined) return new BranchOutcomeUnknownError(gid, { cause })
    return committed ? undefined : new BranchAbortedError(gid, { cause })
  }

  /** One attempt of phase two, in another session if this one is gone. */
  async finish(verb: PhaseTwoVerb): Promise<Reply<SettleResult>> {
    const { access, steps, phaseTwo } = this.#parts
    try {
      if (this.#held?.lost !== undefined) this.discard()
      this.#held ??= await (phaseTwo ?? access.driver).acquire()
      const value = await this.#withTimeout(steps.finish(this.#held, verb), END_MS_MAX)
      if (value.kind !== 'busy' || steps.sessionOwnsBranch) this.release()
      return { kind: 'done', value }
    } catch (thrown) {
      const failure = this.classify(thrown)
      if (failure.kind === 'unknown') this.discard()
      return failure
    }
  }

  /** Rolls back although `running` may never end, as when it waits for a row lock. */
  async rollBackAfter(running: Promise<unknown>): Promise<void> {
    const { gid, queue } = this.#parts
    if (await this.#endsWithin(this.abortWaitMs, running)) return this.rollBack()
    queue.stop(new BranchEndedError(gid))
    if (await this.#stops(running)) return this.rollBack()
    this.discard()
  }

  /** P10: ends a stream whose reader has gone, because only a rollback in the same session reports an escape. */
  async stopStream(): Promise<void> {
    const stream = this.#held?.stream
    if (stream === undefined || (await this.#endsWithin(this.abortWaitMs, stream))) return
    if (!(await this.#stops(stream))) this.discard()
  }

  /** Rolls an unprepared branch back. If that fails, the session is closed, and the server does it. */
  async rollBack(): Promise<void> {
    if (this.#held?.stream !== undefined) await this.stopStream()
    const held = this.#held
    if (held === undefined) return
    const { queue, steps } = this.#parts
    queue.work.rollbacks += 1
    try {
      await this.#withTimeout(steps.rollBack(held), queue.work.hasStreamed ? BEHIND_STREAM_MS_MAX : END_MS_MAX)
      if (this.#held === held) this.release()
    } catch {
      if (this.#held === held) this.discard()
    }
  }

  release(): void {
    this.#letGo((held) => {
      if (held.lost !== undefined || this.closesAtEnd) held.discard()
      else this.#giveBack(held)
    })
  }

  discard(): void {
    this.#letGo((held) => held.discard())
  }

  #letGo(end: (held: Session) => void): void {
    const held = this.#held
    this.#held = undefined
    try {
      if (held !== undefined) end(held)
    } catch (error) {
      // A pool calls the application's listeners here. Their errors say nothing about the branch.
      warn(
        silentLogger,
        {},
        `the pool of "${this.#parts.access.resource}" failed to take a session back: ${toError(error).message}`,
      )
    }
  }

  /** The next user of the session must not find this one's settings, locks and temporary tables. */
  #giveBack(held: Session): void {
    if (!this.#parts.queue.work.changesSession) held.release()
    else if (held.renew === undefined) held.discard()
    else held.renew()
  }

  /** The answer to PREPARE is lost. Only finding the branch proves anything: a PREPARE may still be in flight. */
  async #lookUp(cause: Error): Promise<PrepareResult> {
    const { access, steps, phaseTwo } = this.#parts
    this.discard()
    try {
      const acquiring = access.driver.acquire()
      const session = await waitAtMost(access.clock, LOOKUP_MS_MAX, acquiring)
      if (session === undefined) {
        acquiring.then((late) => late.release()).catch(() => {})
        return { kind: 'unknown', cause }
      }
      this.#held = session
      const found = await withinTime(access.clock, LOOKUP_MS_MAX, steps.find(session), () => cause)
      if (found === undefined || steps.sessionOwnsBranch || phaseTwo !== undefined) this.release()
      if (found !== undefined) return found
    } catch {
      this.discard()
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
