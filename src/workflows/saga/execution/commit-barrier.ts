import { parseTxid, sleep } from '../../../base/index.ts'
import { hasCommittedEverywhere, type Transaction } from '../../../client/index.ts'
import { commitNote, txidOf } from '../journal/notes.ts'
import type { EventRow } from '../journal/saga-rows.ts'
import type { SagaRunParts } from '../runner/runner-parts.ts'
import type { RetryPacer } from './retry-pacer.ts'

/**
 * The polling interval doubles up to this limit. Beyond it the wait counts as an outage: it is logged, and the saga
 * releases its slot.
 */
const POLL_MS_MAX = 512

/**
 * Holds a saga back until the transactions that wrote to it have committed in every participant. Otherwise its next
 * step, or a compensation, could miss the rows of a branch that is still prepared.
 */
export class CommitBarrier {
  /** The commit notes of transactions that are known to have committed everywhere. */
  readonly passed = new Set<string>()
  readonly #parts: SagaRunParts
  readonly #pacer: RetryPacer

  constructor(parts: SagaRunParts, pacer: RetryPacer) {
    this.#parts = parts
    this.#pacer = pacer
  }

  /** Waits for the transaction of each commit note among `rows`. */
  async pass(rows: readonly EventRow[]): Promise<void> {
    for (const { event } of rows) {
      const txid = txidOf(event)
      if (txid !== undefined && !this.passed.has(event)) await this.#await(txid)
    }
  }

  /** Waits for a transaction with several branches that this runner has committed. */
  async passOwn(tx: Transaction): Promise<void> {
    if (hasCommittedEverywhere(tx)) this.passed.add(commitNote(tx.txid).note)
    else await this.#pacer.afterWork(() => this.#await(tx.txid))
  }

  async #await(txid: string): Promise<void> {
    const { concordat, clock } = this.#parts
    let pollMs = 1
    await this.#pacer.throughOutages(`the wait for transaction ${txid}`, async () => {
      for (; ; pollMs *= 2) {
        const left = await concordat.uncommitted(parseTxid(txid), [])
        if (left.length === 0) return
        if (pollMs > POLL_MS_MAX) throw new Error(`transaction ${txid} is not committed in ${left.join(', ')} yet`)
        await sleep(clock, pollMs)
      }
    })
    this.passed.add(commitNote(txid).note)
  }
}
