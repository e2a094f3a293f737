import { systemClock, type Timer } from '../../../base/index.ts'
import { UnsafeCallError } from '../errors.ts'
import type { StatementQueue } from '../statement-queue.ts'
import { warnOnce } from '../warn-once.ts'
import { ambientTransaction } from './context.ts'

const STALL_MS = 5_000

/**
 * A cursor or a stream occupies its branch's connection. If its reader awaits another statement in that branch, neither can continue,
 * and a retry after the timeout would hang again. A slow reader looks the same, so the transaction aborts only under `strict`.
 */
export class StreamWatch {
  readonly #tx = ambientTransaction()
  #isPaused = false
  /** The database in which a statement has followed the stream. */
  #blocked: string | undefined
  #timer: Timer | undefined

  /** Call it during the stream's turn. */
  sentIn(queue: StatementQueue): void {
    const stop = queue.observe(() => {
      stop()
      this.#blocked = queue.resource
      this.setPaused(this.#isPaused)
    })
  }

  /** @param isPaused whether the stream waits for its reader */
  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused
    if (this.#timer !== undefined) systemClock.cancel(this.#timer)
    const mayStall = isPaused && this.#blocked !== undefined
    this.#timer = mayStall ? systemClock.after(STALL_MS, () => this.#report()) : undefined
  }

  #report(): void {
    if (this.#tx?.transaction === undefined) return
    const message =
      `a statement in "${this.#blocked}" waits for a cursor or a stream that was not read for ${STALL_MS} ms. ` +
      'Read it to its end, or close it, before you await another statement in that database.'
    if (this.#tx.isStrict === true) this.#tx.interrupt?.(new UnsafeCallError(message))
    else warnOnce(message)
  }
}
