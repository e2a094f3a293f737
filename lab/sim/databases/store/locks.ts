import { assert, type Clock, type Timer } from '../../../../src/base/index.ts'
import type { Cell, StoreTransaction } from './table.ts'

/** A lock was not granted. */
export class LockError extends Error {
  readonly reason: 'deadlock' | 'timeout'

  constructor(reason: LockError['reason']) {
    super(`no lock: ${reason}`)
    this.reason = reason
  }
}

/** How a database detects deadlocks, and how long a session waits. */
export interface LockPolicy {
  /**
   * `waiter`: a session that has waited for `deadlockMs` looks for a cycle and becomes the victim (PostgreSQL).
   * `lightest`: the database finds a cycle at once and picks the transaction with the fewest changes (InnoDB).
   */
  readonly victim: 'waiter' | 'lightest'
  readonly deadlockMs: number
  /** The limit of a wait; undefined: none. */
  readonly timeoutMs: number | undefined
}

interface Wait {
  readonly cell: Cell
  readonly resolve: () => void
  readonly reject: (error: LockError) => void
  readonly timers: Timer[]
}

/** Which session waits for which row, in one run of a server. A crash ends every wait. */
export class Locks {
  readonly #clock: Clock
  readonly #policy: LockPolicy
  readonly #waits = new Map<StoreTransaction, Wait>()

  constructor(clock: Clock, policy: LockPolicy) {
    this.#clock = clock
    this.#policy = policy
  }

  /**
   * Locks a row. Returns undefined when the lock is free, otherwise a promise.
   *
   * @throws LockError through the promise
   */
  take(tx: StoreTransaction, cell: Cell): Promise<void> | undefined {
    assert(!tx.isOver && !tx.isPrepared, 'only a running transaction takes locks')
    if (cell.holder === tx) return undefined
    if (cell.holder === undefined) {
      hold(tx, cell)
      return undefined
    }
    return this.#wait(tx, cell)
  }

  /** Releases the transaction's locks. The session that has waited longest for a row gets its lock. */
  release(tx: StoreTransaction): void {
    while (tx.locked.length > 0) {
      const cell = tx.locked.pop()!
      assert(cell.holder === tx, 'only the holder frees a lock')
      assert(!cell.hasPending, 'a row is free only when its change is kept or taken back')
      cell.holder = undefined
      const next = cell.waiters[0]
      if (next === undefined) cell.table.tidy(cell)
      else this.#grant(next)
    }
  }

  /** The server has died, so the promises of waiting sessions never settle. */
  crash(): void {
    for (const [tx, wait] of this.#waits) this.#forget(tx, wait)
  }

  #wait(tx: StoreTransaction, cell: Cell): Promise<void> {
    cell.waiters.push(tx)
    tx.waitsFor = cell
    const { victim, deadlockMs } = this.#policy
    const timeoutMs = tx.lockTimeoutMs ?? this.#policy.timeoutMs
    return new Promise<void>((resolve, reject) => {
      const timers: Timer[] = []
      this.#waits.set(tx, { cell, resolve, reject, timers })
      if (timeoutMs !== undefined) timers.push(this.#clock.after(timeoutMs, () => this.#cancel(tx, 'timeout')))
      if (victim === 'lightest') this.#breakCycle(tx)
      else timers.push(this.#clock.after(deadlockMs, () => this.#checkWaiter(tx)))
    })
  }

  #checkWaiter(tx: StoreTransaction): void {
    if (cycleOf(tx).length > 0) this.#cancel(tx, 'deadlock')
  }

  #breakCycle(tx: StoreTransaction): void {
    // InnoDB compares changed rows and held locks. Of equal transactions, the victim is the one that closed the cycle.
    for (let cycle = cycleOf(tx); cycle.length > 0; cycle = cycleOf(tx)) {
      let victim = tx
      for (const other of cycle) if (weightOf(other) < weightOf(victim)) victim = other
      this.#cancel(victim, 'deadlock')
      if (victim === tx) return
    }
  }

  #cancel(tx: StoreTransaction, reason: LockError['reason']): void {
    const wait = this.#waits.get(tx)
    if (wait === undefined) return
    this.#forget(tx, wait)
    wait.reject(new LockError(reason))
  }

  #grant(tx: StoreTransaction): void {
    const wait = this.#waits.get(tx)
    assert(wait !== undefined, 'a session in a queue waits')
    this.#forget(tx, wait)
    hold(tx, wait.cell)
    wait.resolve()
  }

  #forget(tx: StoreTransaction, { cell, timers }: Wait): void {
    this.#waits.delete(tx)
    tx.waitsFor = undefined
    cell.waiters.splice(cell.waiters.indexOf(tx), 1)
    for (const timer of timers) this.#clock.cancel(timer)
  }
}

function hold(tx: StoreTransaction, cell: Cell): void {
  cell.holder = tx
  tx.locked.push(cell)
}

function weightOf(tx: StoreTransaction): number {
  return tx.undos.length + tx.locked.length
}

/** The transactions that wait for each other in a cycle with `start`; empty when there is none. */
function cycleOf(start: StoreTransaction): readonly StoreTransaction[] {
  const path: StoreTransaction[] = []
  const seen = new Set<StoreTransaction>()
  const reaches = (tx: StoreTransaction): boolean => {
    for (const blocker of blockersOf(tx)) {
      if (blocker === start) return true
      if (seen.has(blocker)) continue
      seen.add(blocker)
      path.push(blocker)
      if (reaches(blocker)) return true
      path.pop()
    }
    return false
  }
  return reaches(start) ? [start, ...path] : []
}

/** The holder of the lock, and the transactions that are earlier in the queue. */
function blockersOf(tx: StoreTransaction): StoreTransaction[] {
  const cell = tx.waitsFor
  if (cell?.holder === undefined) return []
  return [cell.holder, ...cell.waiters.slice(0, cell.waiters.indexOf(tx))]
}
