import type { Send } from '../../../databases/sql/index.ts'
import type { OutboxTable } from '../storage/outbox-table.ts'
import type { RowHead, WaitingRow } from '../storage/rows.ts'
import type { CommitGate } from './commit-gate.ts'
import type { Retries } from './retries.ts'

/** Each read lists all held messages in its WHERE clause. At this limit the whole outbox pauses. */
const HELD_MAX = 5_000
/** The maximum number of rows that `probe` examines. */
const PROBED_MAX = 5_000

export interface BacklogParts {
  readonly table: OutboxTable
  readonly send: Send
  readonly gate: CommitGate
  readonly retries: Retries
}

/**
 * Selects the messages that are ready to publish. A message is held while the commit gate is closed for it or its retry
 * is pending, and it blocks later messages with the same key.
 */
export class Backlog {
  readonly #parts: BacklogParts
  /** Published, but not deleted yet. */
  #confirmed: readonly WaitingRow[] = []

  constructor(parts: BacklogParts) {
    this.#parts = parts
  }

  /** Whether any pending message is not known to be held. */
  async hasNew(): Promise<boolean> {
    const { table, send } = this.#parts
    return (await table.heads(send, { limit: 1, except: this.#held })).length > 0
  }

  /** The oldest messages that are ready to publish. */
  async next(limit: number): Promise<readonly WaitingRow[]> {
    const { table, send } = this.#parts
    for (let except = this.#held; except.length < HELD_MAX; except = this.#held) {
      const rows = await table.publishable(send, { limit, except })
      const ready = await this.#ready(rows)
      if (ready.length > 0 || rows.length < limit) return ready
    }
    return []
  }

  /** Selects one message to test whether the broker is up, preferably to a topic without failures. */
  async probe(): Promise<readonly WaitingRow[]> {
    const { table, send, retries } = this.#parts
    const failing = new Set(retries.rows.map(({ topic }) => topic))
    const heads = await table.heads(send, { limit: PROBED_MAX, except: this.#held })
    if (heads.length === 0) return []
    const chosen = firstOfEachKey(heads).find(({ topic }) => !failing.has(topic))
    const ready = chosen === undefined ? [] : await this.#ready(await this.reread(chosen))
    return ready.length > 0 ? ready : this.next(1)
  }

  /** Returns no rows if the message is no longer pending. */
  async reread({ number, id }: RowHead): Promise<readonly WaitingRow[]> {
    const { table, send } = this.#parts
    return (await table.publishable(send, { limit: 1, numbers: [number] })).filter((row) => row.id === id)
  }

  /** Deletes messages that the broker has confirmed. If it throws, call `finishRemoval` before the next read. */
  remove(rows: readonly WaitingRow[]): Promise<void> {
    this.#confirmed = rows
    return this.finishRemoval()
  }

  /**
   * Retries the deletion. Otherwise the same batch would be republished for as long as the database rejects the DELETE.
   */
  async finishRemoval(): Promise<void> {
    const { table, send } = this.#parts
    const rows = this.#confirmed
    if (rows.length === 0) return
    await table.remove(send, rows)
    this.#confirmed = []
    this.forget(rows.map(({ number }) => number))
    const marked = rows.flatMap(({ id, txid }) => (txid === undefined ? [] : { id, txid }))
    await table.marks.removeTxids(send, marked)
  }

  /** Releases the keys of held messages that were deleted, set aside, or published by another process. */
  async forgetMissing(): Promise<void> {
    const { table, send, gate, retries } = this.#parts
    const known = [...gate.rows, ...retries.rows]
    if (known.length === 0) return
    const numbers = known.map(({ number }) => number)
    const present = new Set((await table.heads(send, { limit: numbers.length, numbers })).map(({ id }) => id))
    this.forget(known.flatMap(({ number, id }) => (present.has(id) ? [] : number)))
  }

  forget(numbers: readonly number[]): void {
    this.#parts.gate.forget(numbers)
    this.#parts.retries.forget(numbers)
  }

  get #held(): readonly RowHead[] {
    return [...this.#parts.gate.held, ...this.#parts.retries.rows]
  }

  /** @param rows a gapless prefix of each key's messages */
  async #ready(rows: readonly WaitingRow[]): Promise<readonly WaitingRow[]> {
    const { gate } = this.#parts
    await gate.admit(rows)
    // A held row hides its whole key from later reads. So only the first row of a key is held: a later one would hide
    // it.
    for (const row of firstOfEachKey(rows)) gate.hold(row)
    const blocked = new Set<string | number>()
    return rows.filter(({ number, key = number }) => {
      if (!gate.isOpen(number)) blocked.add(key)
      return !blocked.has(key)
    })
  }
}

/** A message without a key is always included. */
function firstOfEachKey<Row extends RowHead>(rows: readonly Row[]): readonly Row[] {
  const seen = new Set<string | number>()
  return rows.filter(({ number, key = number }) => !seen.has(key) && seen.add(key))
}
