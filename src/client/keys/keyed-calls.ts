import { awake, type Clock, sleep, type Txid, waitAtMost } from '../../base/index.ts'
import { detached, isRetryable, type StoredKey } from '../../databases/sql/index.ts'
import type { ActiveTransaction } from '../active-transaction.ts'
import { DEFAULTS } from '../defaults.ts'
import { KeyPendingError, KeyReusedError, OutcomeUnknownError, TransactionAbortedError } from '../errors.ts'
import type { CheckedTransactionOptions } from '../options.ts'
import { pause } from '../pause.ts'
import type { TransactionCallback, TransactionRunner } from '../transaction-runner.ts'
import { isOfOtherScope, KeyAttempt, KeyBusyError, type KeyRequest } from './key-attempt.ts'
import type { KeyHomes } from './key-homes.ts'
import type { CallKey } from './options.ts'
import { decodeResult, digestOf, parseOthers, scopeMarkOf } from './stored-values.ts'

/** The pause between two polls doubles from the first value to the second. */
const POLL_MS_MIN = 5
const POLL_MS_MAX = 250

export interface KeyedCallsParts {
  readonly homes: KeyHomes
  readonly transactions: Pick<TransactionRunner, 'run'>
  readonly clock: Clock
  readonly random: () => number
  /** The participants in which a committed transaction has not been committed yet. */
  readonly uncommitted: (txid: Txid) => Promise<readonly string[]>
  /** Called while a call waits for a branch that a dead process may have left. */
  readonly onWait: () => void
}

/**
 * Runs the calls of `transaction()` that have a key. `KeyAttempt` has the rules that make them safe; this class only waits.
 *
 * A duplicate waits without a session, because the first call or its recovery may need one from the same pool. Within a process the calls
 * with one key take turns, and the one whose turn it is polls the database.
 */
export class KeyedCalls {
  readonly #parts: KeyedCallsParts

  constructor(parts: KeyedCallsParts) {
    this.#parts = parts
  }

  /** Every call returns a copy from the stored form, so the first result equals those of its repeats. */
  run<T>(key: CallKey, options: CheckedTransactionOptions, callback: TransactionCallback<T>): Promise<T> {
    const { homes, clock } = this.#parts
    const fingerprint = key.fingerprint === undefined ? '' : digestOf(key.fingerprint)
    const home = homes.homeOf(key.keyHome)
    const [id, scope, { timeoutMs }] = [digestOf(key.key), scopeMarkOf(key.scope), options]
    const request = { home, id, scope, fingerprint, keepMs: homes.keepMs, timeoutMs, callback }
    return awake(clock, async () => {
      const dueMs = clock.monotonicMs() + timeoutMs
      const first = await this.#inTurn(request, options, dueMs)
      // The prefix keeps it apart from the digest of every key.
      const { stored, isRepeat } = isOfOtherScope(first.stored, request)
        ? await this.#inTurn({ ...request, id: `s${digestOf(scope + id)}` }, options, dueMs)
        : first
      if (stored.fingerprint !== fingerprint) throw new KeyReusedError()
      if (isRepeat) await detached(() => this.#awaitOthers(stored))
      return decodeResult(stored.result) as T
    })
  }

  async #inTurn(request: KeyRequest, options: CheckedTransactionOptions, dueMs: number): Promise<Committed> {
    const { homes, clock } = this.#parts
    const { home, id } = request
    const { timeoutMs, signal } = options
    const [earlier, ended] = [home.queues.get(id), Promise.withResolvers<void>()]
    const queue = earlier?.then(() => ended.promise) ?? ended.promise
    home.queues.set(id, queue)
    void queue.then(() => home.queues.get(id) === queue && home.queues.delete(id))
    try {
      if (earlier !== undefined) {
        await pause(clock, Math.max(0, Math.ceil(dueMs - clock.monotonicMs())), signal, earlier)
        if (clock.monotonicMs() >= dueMs) throw new KeyPendingError(home.resource.name, timeoutMs)
      }
      return await this.#poll(request, options, dueMs, earlier !== undefined)
    } finally {
      homes.used(home)
      ended.resolve()
    }
  }

  async #poll(
    request: KeyRequest,
    options: CheckedTransactionOptions,
    dueMs: number,
    hasQueued: boolean,
  ): Promise<Committed> {
    const { transactions, clock, random, onWait } = this.#parts
    let { attempts } = options
    for (let poll = 0; ; poll++) {
      let attempt: KeyAttempt | undefined
      const timeoutMs = Math.max(1, Math.ceil(dueMs - clock.monotonicMs()))
      try {
        const stored = await transactions.run({ ...options, attempts, timeoutMs }, (tx) => {
          if (attempt?.phase === 'working') attempts -= 1
          attempt = new KeyAttempt(tx as ActiveTransaction, request)
          return attempt.run()
        })
        return { stored, isRepeat: attempt?.phase === 'repeating' }
      } catch (error) {
        if (!mustWait(attempt, error, hasQueued || poll > 0)) {
          if (error instanceof OutcomeUnknownError && error.txid === attempt?.tx.txid) error.noteKey()
          throw error
        }
        onWait()
        const leftMs = dueMs - clock.monotonicMs()
        await pause(clock, Math.max(0, Math.min(leftMs, pollMs(poll, random()))), options.signal)
        const isOver = isDeadline(error) || clock.monotonicMs() >= dueMs
        const cause = error instanceof KeyBusyError ? undefined : error
        if (isOver) throw new KeyPendingError(request.home.resource.name, options.timeoutMs, cause)
      }
    }
  }

  /** The first caller waits as long for phase two, so that it can read its own writes. */
  async #awaitOthers(stored: StoredKey): Promise<void> {
    const { clock, random, uncommitted, onWait } = this.#parts
    const names = parseOthers(stored).databases
    if (names.length === 0) return
    const dueMs = clock.monotonicMs() + DEFAULTS.finishWaitMs
    for (let poll = 0; clock.monotonicMs() < dueMs; poll++) {
      const asking = uncommitted(stored.txid).catch((error: unknown) => (isRetryable(error) ? names : []))
      const left = await waitAtMost(clock, dueMs - clock.monotonicMs(), asking)
      if (left?.some((name) => names.includes(name)) !== true) return
      onWait()
      await sleep(clock, pollMs(poll, random()))
    }
  }
}

interface Committed {
  readonly stored: StoredKey
  readonly isRepeat: boolean
}

/** Whether an attempt has failed because of another call with its key. Then "aborted" would mislead: that call may commit, or has. */
function mustWait(attempt: KeyAttempt | undefined, error: unknown, hasWaited: boolean): boolean {
  if (attempt === undefined || attempt.phase === 'working') return false
  if (attempt.phase === 'repeating') return error instanceof OutcomeUnknownError || isRetryable(error)
  return error instanceof KeyBusyError || (isDeadline(error) && (hasWaited || attempt.phase === 'reserving'))
}

function isDeadline(error: unknown): boolean {
  return error instanceof TransactionAbortedError && error.reason === 'deadline'
}

function pollMs(poll: number, random: number): number {
  return Math.min(POLL_MS_MAX, POLL_MS_MIN * 2 ** poll) * (1 - random / 2)
}
