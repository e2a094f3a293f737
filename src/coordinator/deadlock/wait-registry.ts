import type { Txid } from '../../base/index.ts'
import type { DeadlockVictim, TransactionWait, WaitingTransaction } from '../../protocol/index.ts'
import { WAITS_MAX } from '../../protocol/wire/index.ts'

/** One connection of an application that reports waits. */
export interface WaitSource {
  /** Asks the application to abort a transaction. @returns false when the message was not sent */
  abortVictim(verdict: DeadlockVictim): boolean
}

/** A waiting transaction, and the application that reported it. */
export interface ReportedTransaction {
  readonly transaction: WaitingTransaction
  readonly source: WaitSource
  /** The number of the report; later reports have greater ones. */
  readonly report: number
}

interface Report<T> {
  readonly items: readonly T[]
  readonly report: number
  readonly atMs: number
}

/** A waiting transaction is reported ten times a second. A report expires if it is not repeated within this time. */
const STALE_MS = 1_000
/** The maximum number of waiting transactions of all applications together. */
const TRANSACTIONS_MAX = 10_000

/** The latest reports of waits from applications and key-value stores. They are only in memory. */
export class WaitRegistry {
  readonly #waiting = new Map<WaitSource, Report<WaitingTransaction>>()
  readonly #stores = new Map<object, Report<TransactionWait> & { readonly name: string }>()
  #reports = 0

  /** The number of the latest report. */
  get reports(): number {
    return this.#reports
  }

  /** Replaces an application's waiting transactions. */
  waiting(source: WaitSource, items: readonly WaitingTransaction[], atMs: number): void {
    this.#waiting.delete(source)
    if (items.length > 0) this.#waiting.set(source, { items, report: ++this.#reports, atMs })
  }

  /** Replaces the waits in a key-value store. */
  store(source: object, name: string, items: readonly TransactionWait[], atMs: number): void {
    this.#stores.delete(source)
    if (items.length > 0) this.#stores.set(source, { name, items, report: ++this.#reports, atMs })
  }

  /** The connection has ended. */
  leave(source: object): void {
    this.#waiting.delete(source as WaitSource)
    this.#stores.delete(source)
  }

  /** Every reported transaction. Of an application that has reconnected, the later report counts. */
  transactions(nowMs: number): ReadonlyMap<Txid, ReportedTransaction> {
    forgetStale(this.#waiting, nowMs)
    const all = [...this.#waiting].flatMap(([source, { items, report }]) =>
      items.map((transaction) => [transaction.txid, { transaction, source, report }] as const),
    )
    return new Map(all.slice(0, TRANSACTIONS_MAX))
  }

  /** The waits in each key-value store that has reported since report number `after`. */
  storeWaits(after: number, nowMs: number): ReadonlyMap<string, readonly TransactionWait[]> {
    forgetStale(this.#stores, nowMs)
    const fresh = [...this.#stores.values()].filter(({ report }) => report > after)
    return new Map(fresh.map(({ name, items }) => [name, items.slice(0, WAITS_MAX)]))
  }
}

function forgetStale(reports: Map<object, Report<unknown>>, nowMs: number): void {
  for (const [source, { atMs }] of reports) if (nowMs - atMs > STALE_MS) reports.delete(source)
}
