import { systemClock, type Timer } from '../../../base/index.ts'
import { ambientTransaction } from '../context/context.ts'
import { UnsafeCallError } from '../errors.ts'
import { warnOnce } from '../warn-once.ts'
import type { StatementQueue } from './statement-queue.ts'

const STALL_MS = 5_000
const CHECK_MS = 250

/**
 * A cursor or a stream occupies its branch's connection. If its reader or writer awaits another statement in that branch, neither can
 * continue, and a retry after the timeout would hang again. A slow one looks the same, so the transaction aborts only under `strict`.
 */
export class StreamWatch {
  readonly #tx = ambientTransaction()
  readonly #queue: StatementQueue
  readonly #isBlocking: () => boolean
  #isPaused = false
  #stalledMs = 0
  #timer: Timer | undefined

  /** @param isBlocking whether a statement waits for the stream. The default suits a stream that the queue counts as running */
  constructor(queue: StatementQueue, isBlocking = () => queue.statements > (queue.underWay ?? Infinity)) {
    this.#queue = queue
    this.#isBlocking = isBlocking
  }

  /** Call it when the stream occupies the connection. */
  start(): void {
    this.#timer ??= systemClock.every(CHECK_MS, () => this.#check())
  }

  stop(): void {
    if (this.#timer !== undefined) systemClock.cancel(this.#timer)
    this.#timer = undefined
  }

  /** @param isPaused whether the stream now waits for the application, and not for the server */
  progressed(isPaused = this.#isPaused): void {
    this.#isPaused = isPaused
    this.#stalledMs = 0
  }

  #check(): void {
    if (this.#tx?.transaction === undefined) return this.stop()
    this.#stalledMs = this.#isPaused && this.#isBlocking() ? this.#stalledMs + CHECK_MS : 0
    if (this.#stalledMs <= STALL_MS) return
    this.stop()
    const message =
      `a statement in "${this.#queue.resource}" waits for a cursor, a stream or a paused connection that was not read or written for ` +
      `${STALL_MS} ms. Finish, close or resume it before you await another statement in that database.`
    if (this.#tx.isStrict === true) this.#tx.interrupt(new UnsafeCallError(message))
    else warnOnce(message)
  }
}
