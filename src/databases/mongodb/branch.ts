import { setImmediate } from 'node:timers/promises'
import { type Gid, sleep, systemClock, waitAtMost } from '../../base/index.ts'
import {
  BranchAbortedError,
  BranchEndedError,
  type BranchEvent,
  BranchNotPreparableError,
  BranchOutcomeUnknownError,
  type BranchSession,
  type BranchState,
  CALL_MS_MAX,
  type CommitRow,
  type CompleteKeyRow,
  type InsertResult,
  type KeyRow,
  nextBranchState,
  type PrepareResult,
  type Reservation,
  type SettleResult,
} from '../sql/index.ts'
import type { CommandListener, CommandMonitor } from './command-monitor.ts'
import { insertCommitRow } from './decision-collections.ts'
import {
  CODES,
  codeOf,
  commandIn,
  commandsOf,
  forDriver,
  hasLabel,
  type MongoClientShape,
  type MongoSessionShape,
  TRANSACTION,
} from './driver.ts'
import { guardedSession } from './guarded-session.ts'
import { FirstCommandGate } from './internals.ts'
import { reserveKey, storeResult } from './keys.ts'
import { killSession } from './kill-session.ts'

/** How long an abort waits for a running operation. Then the server is asked to stop it, and the abort goes on in the background. */
const ABORT_WAIT_MS = 500
const COMMIT_RETRY_MS = 50
const NOT_AWAITED = 'an operation was about to be sent when the callback returned; await every operation'
/** Answers to commitTransaction that a committed transaction never gets, even if the command was repeated. */
const ABORTED: ReadonlySet<number> = new Set([CODES.noSuchTransaction, CODES.writeConflict])

/**
 * A transaction in MongoDB. It can't be prepared, so it commits in one phase: alone, or with the commit row.
 *
 * The server aborts a transaction after most failed operations, but not after one that it never received. So any failed command poisons
 * the branch.
 */
export class MongodbBranch<Session extends MongoSessionShape> implements BranchSession<Session> {
  readonly gid: Gid
  readonly session: Session
  poisonedBy: Error | undefined
  readonly #client: MongoClientShape<Session>
  /** The driver's session itself, which only this class uses. */
  readonly #own: Session
  readonly #gate: FirstCommandGate
  readonly #unwatch: () => void
  /** The commands that have been sent and not answered. */
  readonly #running = new Set<Promise<unknown>>()
  #state: BranchState = { kind: 'open' }
  #sealed: Promise<void> | undefined
  #hasCommitRow = false
  /** Stores the result of the branch's idempotency key, once. A failure poisons the branch. */
  #storeResult: (() => Promise<void>) | undefined

  constructor(gid: Gid, client: MongoClientShape<Session>, monitor: CommandMonitor) {
    this.gid = gid
    this.#client = client
    this.#own = client.startSession()
    this.#own.startTransaction(TRANSACTION)
    this.session = guardedSession(this.#own, { admit: () => this.#admit(), poison: (error) => this.#poison(error) })
    this.#gate = new FirstCommandGate(this.session)
    const started: CommandListener = () => {
      const answered = Promise.withResolvers<void>()
      this.#running.add(answered.promise)
      return (failure) => {
        if (failure !== undefined) this.#poison(failure)
        this.#running.delete(answered.promise)
        answered.resolve()
      }
    }
    this.#unwatch = monitor.watch(this.#own, started, gid)
  }

  get isBusy(): boolean {
    return this.#running.size > 0 || this.#gate.isHolding
  }

  /** The driver sends an operation a few ticks after its call. One that was not awaited reaches `#admit` within this turn of the loop. */
  seal(): void {
    this.#sealed ??= setImmediate()
  }

  async prepare(): Promise<PrepareResult> {
    await this.abort()
    const what = 'MongoDB has no PREPARE. Make it the deciding database (option decideIn), or use a saga'
    return { kind: 'abort', cause: new BranchNotPreparableError(this.gid, what) }
  }

  async insertCommitRow(table: string, row: CommitRow): Promise<InsertResult> {
    await this.#settled()
    const obstacle = this.#hasEnded ? new BranchEndedError(this.gid) : this.#obstacle()
    if (obstacle !== undefined) throw obstacle
    this.#hasCommitRow = true
    // The transaction's deadline limits these commands.
    const insert = insertCommitRow(commandsOf(this.#client, this.#own, 0), table, row, async () => {
      if (!this.#hasEnded) await this.#storeResult?.()
    })
    this.#step({ kind: 'insert', insert })
    return insert.finally(() => this.#hasEnded || this.#step({ kind: 'done' }))
  }

  reserveKey(table: string, row: KeyRow): Promise<Reservation> {
    return reserveKey(commandIn(this.#client, this.#own), table, row)
  }

  storeResult(table: string, row: CompleteKeyRow): void {
    this.#storeResult = async () => {
      this.#storeResult = undefined
      // Without a transaction, the write would commit by itself.
      if (this.#obstacle() !== undefined) return
      await storeResult(commandIn(this.#client, this.#own), table, row).catch((error: Error) => this.#poison(error))
    }
  }

  async commitOnePhase(waitMs = CALL_MS_MAX): Promise<void> {
    if (this.#hasEnded) throw new BranchEndedError(this.gid)
    this.#step({ kind: 'commitOnePhase' })
    try {
      await this.#settled()
      if (this.#storeResult !== undefined) await this.#storeResult()
      const cause = this.#obstacle()
      if (cause !== undefined) throw new BranchAbortedError(this.gid, { cause })
      // A failed commitTransaction is no failure of the work: it may be repeated.
      this.#unwatch()
      await this.#commit(systemClock.monotonicMs() + waitMs)
      this.#step({ kind: 'done' })
    } catch (error) {
      this.#step({ kind: error instanceof BranchAbortedError ? 'refused' : 'unknown' })
      throw error
    } finally {
      await this.#release()
    }
  }

  commit(): Promise<SettleResult> {
    return Promise.reject(new BranchEndedError(this.gid))
  }

  async abort(): Promise<SettleResult> {
    if (!this.#hasEnded) {
      this.#step({ kind: 'rollBack' })
      // Until the first command is answered, the driver would send no abortTransaction, and the server would keep the locks.
      const released = this.#settled().then(() => this.#release())
      await waitAtMost(systemClock, this.isBusy ? ABORT_WAIT_MS : CALL_MS_MAX, released)
      if (this.isBusy) void killSession(this.#client, this.#own)
    }
    return { kind: 'done' }
  }

  async handOver(): Promise<void> {
    await this.abort()
  }

  get #hasEnded(): boolean {
    return this.#state.kind !== 'open' && this.#state.kind !== 'inserting'
  }

  #step(event: BranchEvent): void {
    this.#state = nextBranchState(this.#state, event)
  }

  /** The server answers a repeated commitTransaction with the result of the first, also after an election. */
  async #commit(dueMs: number): Promise<void> {
    for (;;) {
      try {
        await this.#own.commitTransaction()
        return
      } catch (cause) {
        // The label is set only if a majority confirms the abort. Other databases wait for an inquiry, which also checks the history (P9).
        const isAborted = ABORTED.has(codeOf(cause)) && hasLabel(cause, 'TransientTransactionError')
        if (isAborted && !this.#hasCommitRow) throw new BranchAbortedError(this.gid, { cause })
        const mayRepeat = hasLabel(cause, 'UnknownTransactionCommitResult') && systemClock.monotonicMs() < dueMs
        if (!mayRepeat) throw new BranchOutcomeUnknownError(this.gid, { cause })
      }
      await sleep(systemClock, COMMIT_RETRY_MS)
    }
  }

  /** Resolves when no command of the application runs, or can be sent. */
  async #settled(): Promise<void> {
    this.seal()
    await this.#sealed
    if (this.#gate.isHolding) this.#poison(new Error(NOT_AWAITED))
    await Promise.all(this.#running)
  }

  /** Why the branch can't commit. `client.close()` aborts the transactions of all sessions. */
  #obstacle(): Error | undefined {
    return this.poisonedBy ?? (this.#own.inTransaction() ? undefined : new Error('the MongoClient was closed'))
  }

  #release(): Promise<void> {
    this.#unwatch()
    return this.#own.endSession().catch(() => {})
  }

  #admit(): void {
    if (this.#sealed === undefined) return
    this.#poison(new Error(NOT_AWAITED))
    throw forDriver(new BranchEndedError(this.gid))
  }

  #poison(error: Error): void {
    this.poisonedBy ??= error
  }
}
