import { ChurnMap, type Clock, type ClusterId, type Logger, type Txid, waitAtMost } from '../base/index.ts'
import { type CommitOrdering, detached, GLOBALLY_SERIALIZABLE, refuse, within } from '../databases/sql/index.ts'
import type { OutcomeSource } from '../protocol/index.ts'
import { ActiveTransaction } from './active-transaction.ts'
import { Ambient } from './ambient.ts'
import { databasesIn } from './branches/branch.ts'
import type { Committer } from './commit/committer.ts'
import { errorOfAttempt, escapesOf, revealingRollbacks } from './commit/escapes.ts'
import { RunningReporter } from './connection/running-reporter.ts'
import type { Deciders } from './deciding-database/deciders.ts'
import type { Services } from './deciding-database/services/services.ts'
import { StatementWatch, type StatementWatchParts } from './deciding-database/statement-watch.ts'
import type { WaitMonitor } from './deciding-database/waits/wait-monitor.ts'
import { backoffMs } from './defaults.ts'
import { ConcordatClosedError, TransactionAbortedError } from './errors.ts'
import type { Ending, Hooks } from './hooks.ts'
import { checkEager } from './lazy-work.ts'
import { LockWaitReporter } from './lock-wait-reporter.ts'
import { notAwaited } from './not-awaited.ts'
import type { CheckedTransactionOptions } from './options.ts'
import type { Outcomes } from './outcomes.ts'
import { pause } from './pause.ts'
import { markRetryable, mayRunAgain } from './retryable.ts'
import { SerializableCall } from './serializable/serializable-call.ts'
import type { Tracing } from './tracing.ts'
import type { Transaction } from './transaction.ts'
import type { TxidSource } from './txid-source.ts'

/** The application's work in a transaction. `transaction()` returns its result. */
export type TransactionCallback<T> = (tx: Transaction) => Promise<T> | T

export interface TransactionRunnerParts {
  readonly coordinators: OutcomeSource
  readonly clock: Clock
  readonly random: () => number
  readonly txids: TxidSource
  readonly committer: Committer
  readonly logger: Logger
  readonly outcomes: Pick<Outcomes, 'remember'>
  readonly deadlockDetection: boolean
  readonly decisionTimeoutMs: number
  /** Undefined if coordinators decide. */
  readonly deciders: Deciders | undefined
  readonly services: Services | undefined
  readonly secret: string | undefined
  /** Defined if this process recovers abandoned branches itself. */
  readonly recovery: StatementWatchParts['recovery'] | undefined
  readonly waits: WaitMonitor | undefined
  readonly tracing: Tracing
  /** Returns the cluster's id, or asks the coordinators for it. */
  readonly clusterId: (timeoutMs: number, signal: AbortSignal) => ClusterId | Promise<ClusterId>
}

/** Runs the callback of each `transaction()`, and then commits its work or rolls it back. */
export class TransactionRunner {
  readonly #parts: TransactionRunnerParts
  readonly #running = new ChurnMap<Txid, ActiveTransaction>()
  readonly #lockWaits: LockWaitReporter | StatementWatch | undefined
  readonly #reporter: RunningReporter
  /** The databases that keep something for the level `globally serializable`. */
  readonly #orderings = new Set<CommitOrdering>()
  #whenIdle: (() => void)[] = []
  /** How many ended transactions still run their hooks. */
  #inHooks = 0
  #isClosing = false

  constructor(parts: TransactionRunnerParts) {
    const { coordinators, clock, deadlockDetection, recovery, waits } = parts
    this.#parts = parts
    if (recovery !== undefined) {
      this.#lockWaits = new StatementWatch({ clock, running: this.#running, recovery, waits })
    } else if (deadlockDetection && coordinators.waiting !== undefined) {
      this.#lockWaits = new LockWaitReporter({ coordinators, clock, running: this.#running })
    }
    this.#reporter = new RunningReporter({ coordinators, clock, running: this.#running })
  }

  isRunning(txid: Txid): boolean {
    return this.#running.has(txid)
  }

  /** Runs the transaction, and repeats it while its error is retryable and attempts and time are left. Keeps the process alive. */
  async run<T>(options: CheckedTransactionOptions, callback: TransactionCallback<T>): Promise<T> {
    const { attempts, timeoutMs, signal } = options
    const { clock, random, tracing, outcomes, logger } = this.#parts
    const dueMs = clock.monotonicMs() + timeoutMs
    const release = clock.hold?.()
    const serializable =
      options.isolation === GLOBALLY_SERIALIZABLE ? new SerializableCall(this.#orderings, attempts) : undefined
    try {
      for (let attempt = 1, leftMs = timeoutMs; ; attempt++) {
        const tx = this.#begin(options, leftMs, serializable)
        const ambient = new Ambient(tx, { isRepeat: attempt > 1, mayRepeat: attempt < attempts, callback })
        let failure: unknown
        let ending: Ending = 'committed'
        try {
          return await tracing.transaction(tx.txid, () => this.#runAndCommit(tx, ambient, callback, signal))
        } catch (error) {
          failure = error
          ending = isRolledBack(tx, error) && escapesOf(tx).length === 0 ? 'rolledBack' : 'unknown'
          ambient.isRolledBack = ending === 'rolledBack'
        } finally {
          ambient.release()
          tx.dispose()
          this.#running.delete(tx.txid)
          const hooks = tx.takeHooks()
          if (hooks !== undefined) await this.#runHooks(hooks, ending, tx.txid)
          if (this.#isIdle()) for (const resolve of this.#whenIdle.splice(0)) resolve()
        }
        // Only now, because a response may arrive while the hooks run.
        failure = tx.calls?.withoutUnsafeRetry(failure) ?? failure
        const pauseMs = backoffMs(attempt, random())
        if (attempt >= attempts || clock.monotonicMs() + pauseMs >= dueMs || !mayRunAgain(failure)) throw failure
        if (ambient.repeatObjection !== undefined) throw refuse(ambient.repeatObjection, 'nothing', { cause: failure })
        if (serializable !== undefined) {
          const isOver = () => signal?.aborted === true || this.#isClosing || clock.monotonicMs() + pauseMs >= dueMs
          await serializable.afterFailure(attempt, databasesIn(tx.branches), isOver)
          if (isOver()) throw failure
        }
        await pause(clock, pauseMs, signal)
        // Meanwhile a repeated rollback may have found an escape, or a response may have arrived.
        if (escapesOf(tx).length > 0) throw errorOfAttempt(tx, failure, outcomes, logger)
        if (tx.calls?.hasUnreportedCall === true) throw tx.calls.withoutUnsafeRetry(failure)
        if (signal?.aborted === true || this.#isClosing) throw failure
        leftMs = Math.max(1, Math.ceil(dueMs - clock.monotonicMs()))
      }
    } finally {
      release?.()
    }
  }

  /** Refuses new transactions and waits for running ones. Aborts those that still run after `timeoutMs`, and waits again. */
  async close(timeoutMs: number): Promise<void> {
    this.#isClosing = true
    const { clock } = this.#parts
    await waitAtMost(clock, timeoutMs, this.#idle())
    for (const tx of this.#running.values()) tx.abortOnClose()
    await waitAtMost(clock, timeoutMs, this.#idle())
    if (this.#parts.waits !== undefined) await this.#parts.waits.close()
  }

  /** Call it when the branches have ended. Never rejects. */
  releaseDatabases(): Promise<unknown> {
    return Promise.all([...this.#orderings].map((ordering) => ordering.release?.()))
  }

  #begin(
    { signal, isolation }: CheckedTransactionOptions,
    timeoutMs: number,
    serializable: SerializableCall | undefined,
  ): ActiveTransaction {
    if (this.#isClosing) throw new ConcordatClosedError()
    const { txids, clock, clusterId, deciders, services, secret, decisionTimeoutMs } = this.#parts
    const { txid, issuer, sharedIssuer } = txids.next()
    const tx = new ActiveTransaction({
      txid,
      issuer,
      sharedIssuer,
      timeoutMs,
      decisionTimeoutMs,
      signal,
      isolation,
      serializable,
      clock,
      clusterId,
      deciders,
      services,
      secret,
    })
    this.#running.set(tx.txid, tx)
    this.#lockWaits?.start()
    this.#reporter.start()
    return tx
  }

  async #runHooks(hooks: Hooks, ending: Ending, txid: Txid): Promise<void> {
    this.#inHooks += 1
    await hooks.run(ending, txid, this.#parts.logger)
    this.#inHooks -= 1
  }

  async #runAndCommit<T>(
    tx: ActiveTransaction,
    ambient: Ambient,
    callback: TransactionCallback<T>,
    signal: AbortSignal | undefined,
  ): Promise<T> {
    const { clock, committer, outcomes, logger } = this.#parts
    try {
      if (tx.abortCause !== undefined) throw tx.abortCause
      const value = await tx.unlessAborted(within(ambient, () => callback(tx)))
      checkEager('the callback of transaction()', value)
      // The callback did not await a call that still runs, even if the call ends within the next moments.
      const running = ambient.running ?? tx.running
      // An ORM may send the first statement of a call only after a few promises. Wait for them, so that such a call is found as well.
      await new Promise<void>((resolve) => process.nextTick(resolve))
      tx.end()
      ambient.end()
      if (running !== undefined) throw notAwaited(tx.txid, running)
      // Node.js reports a forgotten promise's rejection only at the end of this turn, and a commit in one database is sent at once.
      if (clock.afterTurn !== undefined) await new Promise<void>(clock.afterTurn)
      const { objection } = tx
      if (objection !== undefined) throw objection
      // `transaction()` may have been called in `outside()`, which can't use a branch.
      await detached(() => committer.commit(tx))
      tx.hasCommitted()
      return value
    } catch (error) {
      tx.end()
      ambient.failedHooks = tx.keepHooks()
      const namesRunningCall = error instanceof TransactionAbortedError && error.reason === 'notAwaited'
      ambient.close(namesRunningCall || tx.isBusy)
      await committer.rollBack(tx)
      // P10: a retry would repeat escaped work. The deadline and the signal, which end this wait, also rule out a retry.
      const rollbacks = revealingRollbacks(tx, isRolledBack(tx, error), outcomes)
      if (rollbacks.length > 0) await pause(clock, tx.remainingMs, signal, Promise.allSettled(rollbacks))
      if (tx.explaining !== undefined) await tx.explaining
      if (isRolledBack(tx, error)) {
        tx.calls?.escapes.rollBack()
        outcomes.remember(tx.txid, { kind: 'aborted' })
      }
      const failure = errorOfAttempt(tx, error, outcomes, logger)
      markRetryable(failure, tx.branches)
      throw failure
    }
  }

  #isIdle(): boolean {
    return this.#running.size === 0 && this.#inHooks === 0
  }

  #idle(): Promise<void> {
    if (this.#isIdle()) return Promise.resolve()
    return new Promise((resolve) => this.#whenIdle.push(resolve))
  }
}

function isRolledBack(tx: ActiveTransaction, error: unknown): boolean {
  return !tx.isDeciding || error instanceof TransactionAbortedError
}
