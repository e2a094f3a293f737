import { RecentMap, type Txid } from '../../base/index.ts'

const LEFT_MAX = 10_000

/**
 * The transactions that connected applications report as running: undecided, and unknown to the log.
 *
 * Presumed abort treats a transaction that the log does not know as one whose application died. A PREPARE that takes
 * longer than the resolver's grace time looks the same from outside, so applications report the transactions that they
 * have been running for more than a moment. A report is valid until the next one, or until the connection ends: a dead
 * application keeps no locks.
 *
 * Every coordinator gets the reports, not only the leader, so that a new leader has them at once. Nothing is
 * replicated.
 */
export class RunningTransactions {
  readonly #byApplication = new Map<object, Set<Txid>>()
  /** When the connection ended that had reported a transaction. */
  readonly #leftMs = new RecentMap<Txid, number>(LEFT_MAX)
  readonly #nowMs: () => number

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /** Replaces the report of this application. */
  tell(application: object, txids: readonly Txid[]): void {
    if (txids.length === 0) this.#byApplication.delete(application)
    else this.#byApplication.set(application, new Set(txids))
  }

  /**
   * The application asks to settle `txid`, so it no longer runs it, although its next report may come later. An inquiry
   * that only reads does not show this: a gateway sends those for its open transactions too.
   */
  ended(application: object, txid: Txid): void {
    this.#byApplication.get(application)?.delete(txid)
  }

  /** The application's connection has ended. */
  leave(application: object): void {
    for (const txid of this.#byApplication.get(application) ?? []) this.#leftMs.set(txid, this.#nowMs())
    this.#byApplication.delete(application)
  }

  leftMs(txid: Txid): number | undefined {
    return this.#leftMs.get(txid)
  }

  get isAny(): boolean {
    return this.#byApplication.size > 0
  }

  has(txid: Txid): boolean {
    for (const txids of this.#byApplication.values()) if (txids.has(txid)) return true
    return false
  }
}
