import { ChurnMap, type Clock, type Txid } from '../../base/index.ts'

/**
 * Only a transaction that is younger than this may defer its commit row. In an older one, the deciding database may have stopped
 * answering since its last statement. A separate insert finds that out while the client can still roll back.
 */
const DEFERRING_AGE_MS_MAX = 200

/** A row is inserted after one to two of these periods, well within the grace time of recovery. */
const SWEEP_MS = 100

/** A sweep that is later than this shows that the process can stall for most of the grace time. */
const STALL_MS = 250

interface Deferred {
  readonly sinceMs: number
  readonly insert: () => void
}

/**
 * The commit rows that wait for their COMMIT, so that both share one round trip. Until its row is inserted, nothing protects a prepared
 * branch from the recovery of other processes. That can only abort a transaction needlessly, and two rules make it rare:
 *
 * 1. If the votes are late, the row is inserted without them.
 * 2. A process that has stalled while it deferred rows defers no more.
 *
 * Some databases need a round trip before the insert, which leaves the same gap. Their rows are watched here too: see `hasStalledInVote`.
 */
export class DeferredRows {
  readonly #clock: Clock
  readonly #waiting = new ChurnMap<Txid, Deferred>()
  #isSweepDue = false
  #hasStalled = false
  #hasStalledInVote = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  allows(ageMs: number): boolean {
    return ageMs < DEFERRING_AGE_MS_MAX && !this.#hasStalled
  }

  /** Whether the process has stalled while branches were voting. A freeze between two requests does not count. */
  get hasStalledInVote(): boolean {
    return this.#hasStalledInVote
  }

  /** Calls `insert` unless `delete` is called soon. */
  add(txid: Txid, insert: () => void): void {
    this.#waiting.set(txid, { sinceMs: this.#clock.monotonicMs(), insert })
    if (!this.#isSweepDue) this.#scheduleSweep()
  }

  delete(txid: Txid): void {
    this.#waiting.delete(txid)
  }

  #scheduleSweep(): void {
    const dueMs = this.#clock.monotonicMs() + SWEEP_MS
    this.#isSweepDue = true
    this.#clock.after(SWEEP_MS, () => this.#sweep(dueMs))
  }

  #sweep(dueMs: number): void {
    const nowMs = this.#clock.monotonicMs()
    this.#isSweepDue = false
    const isLate = nowMs - dueMs > STALL_MS
    this.#hasStalled ||= isLate
    this.#hasStalledInVote ||= isLate && this.#waiting.size > 0
    for (const txid of [...this.#waiting.keys()]) {
      const { sinceMs, insert } = this.#waiting.get(txid)!
      if (nowMs - sinceMs < SWEEP_MS) break
      this.#waiting.delete(txid)
      insert()
    }
    if (this.#waiting.size > 0) this.#scheduleSweep()
  }
}
