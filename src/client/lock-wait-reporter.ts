import { type Clock, Sampler } from '../base/index.ts'
import type {
  CoordinatorClient,
  DeadlockVictim,
  WaitingBranch,
  WaitingTransaction,
  WaitListener,
} from '../protocol/index.ts'
import { WAITS_MAX } from '../protocol/wire/index.ts'
import type { ActiveTransaction } from './active-transaction.ts'

type WatchedTransaction = Pick<ActiveTransaction, 'txid' | 'isDying' | 'working' | 'abortAsVictim' | 'ageMs'>

export interface LockWaitReporterParts {
  readonly coordinators: Pick<CoordinatorClient, 'waiting' | 'listen'>
  readonly clock: Clock
  /** The running transactions, oldest first. */
  readonly running: { readonly size: number; values(): Iterable<WatchedTransaction> }
}

/** The interval between checks, and between reports of a transaction that still waits. */
const LOOK_MS = 100
/** A statement that still runs after this many checks (200 to 300 ms) counts as waiting. In a young transaction it may be 100 ms sooner. */
const LOOKS_UNTIL_WAITING = 3
/** Maximum branches in one report, and bytes of their names, so that it fits in a frame. */
const BRANCHES_MAX = 10_000
const NAMES_BYTES_MAX = 1024 * 1024

/** A statement, and how many checks in a row found it running. */
interface Seen {
  readonly statement: number
  readonly looks: number
}

/**
 * Reports waiting transactions to the coordinators, with the sessions of all their branches in this process. Every transaction in a
 * deadlock waits, so these reports are enough to find it. A wait in a called service ends by its lock timeout instead.
 *
 * This costs nothing per statement, because a timer checks the running ones. It skips transactions that began since its last check.
 */
export class LockWaitReporter extends Sampler implements WaitListener {
  readonly #parts: LockWaitReporterParts
  readonly #seen = new WeakMap<object, Seen>()
  /** Whether the last report named transactions, so that an empty one must follow. */
  #hasReported = false

  constructor(parts: LockWaitReporterParts) {
    super(parts.clock, LOOK_MS)
    this.#parts = parts
  }

  /** Starts the timer when a transaction begins. It stops when none runs. */
  override start(): void {
    this.#parts.coordinators.listen?.(this)
    super.start()
  }

  condemned(victim: DeadlockVictim): void {
    const tx = [...this.#parts.running.values()].find(({ txid }) => txid === victim.txid)
    // Report at once: the coordinators end the victim's statements when they know that it aborts.
    if (tx?.abortAsVictim(victim) === true) this.#report([...this.#waiting(false)])
  }

  sample(): void {
    this.#report([...this.#waiting()])
    if (this.#parts.running.size === 0) this.stop()
  }

  #report(transactions: readonly WaitingTransaction[]): void {
    if (transactions.length === 0 && !this.#hasReported) return
    this.#hasReported = transactions.length > 0
    this.#parts.coordinators.waiting?.(transactions)
  }

  /** @param isCheck whether to count this as a check of the running statements */
  *#waiting(isCheck = true): Generator<WaitingTransaction> {
    let transactions = 0
    let branchCount = 0
    let bytes = 0
    for (const tx of this.#parts.running.values()) {
      const { ageMs } = tx
      if (ageMs < LOOK_MS) continue
      // The check that was skipped counts too.
      const branches = this.#branchesOf(tx, isCheck, ageMs < 2 * LOOK_MS ? 2 : 1)
      if (!branches.some(({ statement }) => statement > 0)) continue
      transactions += 1
      branchCount += branches.length
      for (const { participant, session } of branches) bytes += Buffer.byteLength(participant) + session.length
      if (transactions > WAITS_MAX || branchCount > BRANCHES_MAX || bytes > NAMES_BYTES_MAX) return
      yield { txid: tx.txid, isDying: tx.isDying, branches }
    }
  }

  /** @param firstLooks the count for a statement that no check has seen yet */
  #branchesOf(tx: WatchedTransaction, isCheck: boolean, firstLooks: number): readonly WaitingBranch[] {
    const branches: WaitingBranch[] = []
    for (const { branchId, participant, server = participant, session, underWay, branch } of tx.working()) {
      const before = this.#seen.get(branch)
      const isSame = underWay !== undefined && before?.statement === underWay
      const looks = isSame ? before.looks + (isCheck ? 1 : 0) : firstLooks
      if (underWay !== undefined && isCheck) this.#seen.set(branch, { statement: underWay, looks })
      const statement = looks >= LOOKS_UNTIL_WAITING ? (underWay ?? 0) : 0
      // Must come before the report. A coordinator may then end the statement late, when the session would be back in the pool.
      if (tx.isDying && statement > 0) branch.closeAtEnd?.()
      branches.push({ branch: branchId, participant: server, session, statement })
    }
    return branches
  }
}
