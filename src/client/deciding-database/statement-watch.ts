import { type Clock, Sampler } from '../../base/index.ts'
import type { ActiveTransaction } from '../active-transaction.ts'
import { databasesIn } from '../branches/branch.ts'
import type { Recovery } from './recovery.ts'
import type { WaitMonitor } from './waits/wait-monitor.ts'
import type { Wait, Waiter } from './waits/waiter.ts'

const LOOK_MS = 50
/** A statement, or a request for a session, counts as a wait when it has been seen for this long. */
const WAIT_MS = 150
/** In place of a statement's number, which begins at 1. */
const OPENING = 0

export interface StatementWatchParts {
  readonly clock: Clock
  /** The running transactions, oldest first. */
  readonly running: { readonly size: number; values(): Iterable<ActiveTransaction> }
  readonly recovery: Pick<Recovery, 'statementRuns' | 'callRuns'>
  readonly waits: Pick<WaitMonitor, 'check'> | undefined
}

/**
 * Tells recovery and the `WaitMonitor` about the slow statements of transactions. It needs no session ids, so it works behind a pooler.
 * It costs nothing per statement, because a timer checks the running ones. Start it when a transaction begins: it stops when none runs.
 */
export class StatementWatch extends Sampler {
  readonly #parts: StatementWatchParts
  /** By branch: its latest statement that a check has seen, and the time of the first such check. */
  readonly #seen = new WeakMap<object, { readonly statement: number; readonly sinceMs: number }>()

  constructor(parts: StatementWatchParts) {
    super(parts.clock, LOOK_MS)
    this.#parts = parts
  }

  sample(): void {
    const { clock, running, waits: monitor } = this.#parts
    const nowMs = clock.monotonicMs()
    const waiters: Waiter[] = []
    for (const tx of running.values()) {
      if (tx.ageMs < LOOK_MS / 2) break
      const callingMs = tx.calls?.longestMs
      if (callingMs !== undefined) this.#parts.recovery.callRuns(callingMs)
      const waits = this.#waitsOf(tx, nowMs)
      // Without a session it is in no other transaction's way.
      if (waits.length > 0 && tx.isOpen && databasesIn(tx.branches).some(({ isOpening }) => !isOpening))
        waiters.push({ tx, waits })
    }
    monitor?.check(waiters)
    if (running.size === 0) this.stop()
  }

  #waitsOf({ branches }: ActiveTransaction, nowMs: number): readonly Wait[] {
    const waits: Wait[] = []
    for (const branch of databasesIn(branches)) {
      const { resource, session } = branch
      const statement = session === undefined ? OPENING : session.underWay
      if (statement === undefined) continue
      const seen = this.#seen.get(branch)
      if (seen?.statement !== statement) {
        this.#seen.set(branch, { statement, sinceMs: nowMs })
        continue
      }
      if (statement !== OPENING) this.#parts.recovery.statementRuns(resource.name, nowMs - seen.sinceMs + LOOK_MS)
      if (nowMs - seen.sinceMs >= WAIT_MS) waits.push({ branch, sinceMs: seen.sinceMs })
    }
    return waits
  }
}
