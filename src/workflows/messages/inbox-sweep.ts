import type { InboxTable } from './inbox-table.ts'

/** The number of rows that one statement reads, and that one statement deletes. */
const WINDOW_ROWS = 10_000
const BATCH_ROWS = 500

/**
 * One pass over a consumer's ids that deletes the old ones. The table has no index on the time, so the pass follows the
 * primary key, a window at a time: it reads each row once and without locks, and locks only the rows of the batch that
 * it deletes.
 */
export class InboxSweep {
  deleted = 0
  readonly #table: InboxTable
  readonly #consumer: string
  readonly #beforeMs: number
  /** The last id of the most recent window. */
  #after: string | undefined
  #isLastWindow = false
  #expired: readonly string[] = []

  constructor(table: InboxTable, consumer: string, beforeMs: number) {
    this.#table = table
    this.#consumer = consumer
    this.#beforeMs = Math.floor(beforeMs)
  }

  get isDone(): boolean {
    return this.#isLastWindow && this.#expired.length === 0
  }

  /** Reads at most one window and deletes at most one batch. Safe to retry after a failure. */
  async step(): Promise<void> {
    if (this.#expired.length === 0) await this.#readWindow()
    const batch = this.#expired.slice(0, BATCH_ROWS)
    if (batch.length === 0) return
    this.deleted += await this.#table.runPlain((send) =>
      this.#table.remove(send, this.#consumer, batch, this.#beforeMs),
    )
    this.#expired = this.#expired.slice(BATCH_ROWS)
  }

  async #readWindow(): Promise<void> {
    const { expired, last } = await this.#table.read((send) =>
      this.#table.window(send, this.#consumer, this.#after, WINDOW_ROWS, this.#beforeMs),
    )
    this.#expired = expired
    this.#after = last
    this.#isLastWindow = last === undefined
  }
}
