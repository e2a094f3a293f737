import { beforePrepare, commitLast, hasCommittedEverywhere, type Transaction } from '../../client/index.ts'
import type { Resource, Send } from '../../databases/sql/index.ts'
import type { JoinOptions } from '../sql-tables/index.ts'
import type { WaitingMessage } from './message.ts'
import type { OutboxTable } from './storage/outbox-table.ts'

export interface OutboxWriterParts {
  readonly table: OutboxTable
  readonly database: Resource<unknown>
  /** Runs before each insert until it has succeeded once. */
  readonly verify: ((send: Send) => Promise<void>) | undefined
  /** Called when messages were inserted. Their transaction may still be open. */
  readonly onInserted: () => void
  /**
   * Called when the messages have committed, if this process observes the commit. @param completeTxid set if all other
   * branches have committed too
   */
  readonly onCommitted: (completeTxid?: string) => void
}

/** Stores messages in their caller's transaction. */
export class OutboxWriter {
  readonly #parts: OutboxWriterParts
  /** The ids of each transaction's messages whose txid is not recorded yet. */
  readonly #unmarked = new WeakMap<Transaction, string[]>()
  #isVerified = false

  constructor(parts: OutboxWriterParts) {
    this.#parts = parts
  }

  /** @param name the public method, for warnings and errors */
  store(name: string, messages: readonly WaitingMessage[], options: JoinOptions | undefined): Promise<void> {
    const { table, onCommitted } = this.#parts
    return table.join({
      name,
      options,
      joined: async (send, tx) => {
        // Before the insert: even if the application catches an error, no message may be stored without its txid.
        if (tx !== undefined) await this.#follow(tx, send, messages)
        await this.#insert(send, messages)
      },
      alone: async () => {
        await table.runOnce((send) => this.#insert(send, messages))
        onCommitted()
      },
    })
  }

  async #insert(send: Send, messages: readonly WaitingMessage[]): Promise<void> {
    const { table, verify, onInserted } = this.#parts
    if (!this.#isVerified) await verify?.(send)
    this.#isVerified = true
    await table.add(send, messages)
    onInserted()
  }

  /** Records the txid if the transaction turns out to have other branches, and reports its commit. */
  async #follow(tx: Transaction, caller: Send, messages: readonly WaitingMessage[]): Promise<void> {
    const { table, database, onCommitted } = this.#parts
    const send = await table.sendForHook(tx, caller)
    const ids = this.#unmarked.getOrInsert(tx, [])
    const isFirst = ids.length === 0
    for (const { id } of messages) ids.push(id)
    if (!isFirst) return
    let isMarked = false
    // The publisher would hold the messages back in any case. Committing them last saves it the wait.
    commitLast(tx, database, () => onCommitted(isMarked && hasCommittedEverywhere(tx) ? tx.txid : undefined))
    await beforePrepare(tx, database, async () => {
      await table.marks.addTxid(send, ids.splice(0), tx.txid)
      isMarked = true
    })
  }
}
