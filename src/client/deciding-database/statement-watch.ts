import type { Clock, Timer } from '../../base/index.ts'
import type { ActiveTransaction } from '../active-transaction.ts'
import { databasesIn } from '../branches/branch.ts'

const LOOK_MS = 50

export interface StatementWatchParts {
  readonly clock: Clock
  /** The running transactions, oldest first. */
  readonly running: { readonly size: number; values(): Iterable<Pick<ActiveTransaction, 'ageMs' | 'branches'>> }
  readonly statementRuns: (database: string, runningMs: number) => void
}

/**
 * Tells recovery about the slow statements of transactions. Unlike `LockWaitReporter` it needs no session ids, so it works behind a pooler.
 * It costs nothing per statement, because a timer checks the running ones.
 */
export class StatementWatch {
  readonly #parts: StatementWatchParts
  /** By session: its latest statement that a check has seen, and about when that began. */
  readonly #seen = new WeakMap<object, { readonly statement: number; readonly sinceMs: number }>()
  #timer: Timer | undefined

  constructor(parts: StatementWatchParts) {
    this.#parts = parts
  }

  /** Starts the timer when a transaction begins. It stops when none runs. */
  start(): void {
    this.#timer ??= this.#parts.clock.every(LOOK_MS, () => this.#look())
  }

  #look(): void {
    const { clock, running, statementRuns } = this.#parts
    const nowMs = clock.monotonicMs()
    for (const { ageMs, branches } of running.values()) {
      if (ageMs < LOOK_MS / 2) break
      for (const { resource, session } of databasesIn(branches)) {
        const statement = session?.underWay
        if (session === undefined || statement === undefined) continue
        const seen = this.#seen.get(session)
        if (seen?.statement === statement) statementRuns(resource.name, nowMs - seen.sinceMs)
        else this.#seen.set(session, { statement, sinceMs: nowMs - LOOK_MS })
      }
    }
    if (running.size > 0 || this.#timer === undefined) return
    clock.cancel(this.#timer)
    this.#timer = undefined
  }
}
