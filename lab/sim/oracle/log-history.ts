import type { LedgerCommand } from '../../../src/coordinator/ledger/index.ts'
import type { Ended } from './branches.ts'
import { ClaimSet, timeOf } from './claim-set.ts'

/** What one log contains, derived from its committed records without the ledger. */
export class LogHistory {
  readonly name: string
  /** The time in its identity; undefined before it has one. */
  createdMs: number | undefined
  watermarkMs = 0
  /** The end of its last guard, lifted or not. It need not decide earlier txids. */
  guardMs = 0
  #claims = new ClaimSet()
  /** Legacy txids have no claims, so the workload reports where they were begun. */
  #legacy = new Set<string>()
  #decisions = new Map<string, Ended>()

  constructor(name: string) {
    this.name = name
  }

  /** The history of a copy. With a guard it lacks an unknown part, so it inherits only the txids behind the watermark. */
  copy(name: string, isGuarded: boolean): LogHistory {
    const copy = new LogHistory(name)
    const limitMs = isGuarded ? this.watermarkMs : Number.POSITIVE_INFINITY
    copy.createdMs = this.createdMs
    copy.watermarkMs = this.watermarkMs
    copy.guardMs = this.guardMs
    copy.#claims = this.#claims.before(limitMs)
    copy.#legacy = new Set([...this.#legacy].filter((txid) => timeOf(txid) < limitMs))
    copy.#decisions = new Map(this.#decisions)
    return copy
  }

  beginLegacy(txid: string): void {
    this.#legacy.add(txid)
  }

  append(record: LedgerCommand): void {
    if (record.kind === 'identity') this.createdMs ??= record.createdMs
    else if (record.kind === 'claim') this.#claims.add(record)
    else if (record.kind === 'watermark') this.watermarkMs = Math.max(this.watermarkMs, record.beforeMs)
    else if (record.kind === 'guard') this.guardMs = Math.max(this.guardMs, record.beforeMs)
    else if (record.kind === 'commit') this.#decide(record.txid, 'committed')
    else if (record.kind === 'aborted') this.#decide(record.txid, 'aborted')
  }

  /** Whether the transaction was begun against this log. */
  owns(txid: string): boolean {
    return this.#legacy.has(txid) || this.#claims.covers(txid)
  }

  /** Its decision, even if the ledger has forgotten it. */
  decisionOf(txid: string): Ended | undefined {
    return this.#decisions.get(txid)
  }

  /** Whether this log has not decided the transaction, and still could. */
  mayDecide(txid: string): boolean {
    return !this.#decisions.has(txid) && timeOf(txid) >= Math.max(this.watermarkMs, this.guardMs) && this.owns(txid)
  }

  #decide(txid: string, decision: Ended): void {
    if (!this.#decisions.has(txid) && timeOf(txid) >= this.watermarkMs) this.#decisions.set(txid, decision)
  }
}
