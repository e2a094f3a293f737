import type { Clock, Logger, Timer } from '../../base/index.ts'
import type { OutboxTable } from './storage/outbox-table.ts'

export interface MissingPublisherParts {
  readonly table: OutboxTable
  /** The table's name, for the warning. */
  readonly name: string
  readonly remedy: string
  readonly clock: Clock
  readonly logger: Logger
}

/** Long enough for a publisher to poll several times between two checks. */
const CHECK_MS = 2_000
/** A publisher whose broker is down still takes the lease at least every 30 s. */
export const SILENT_MS = 45_000
/** Limits the load on the database, and repeated warnings. */
const QUIET_MS = 60_000

/**
 * Runs in a process that sends but does not publish. Warns if a message stays in the table and no other process
 * publishes either.
 */
export class MissingPublisher {
  readonly #parts: MissingPublisherParts
  #timer: Timer | undefined
  #quietUntilMs = 0
  #watchCount = 0
  #isStopped = false

  constructor(parts: MissingPublisherParts) {
    this.#parts = parts
  }

  /** Called when a message was stored, and when its transaction has committed. */
  watch(): void {
    this.#watchCount += 1
    if (this.#timer === undefined) this.#schedule(undefined)
  }

  stop(): void {
    this.#isStopped = true
    if (this.#timer !== undefined) this.#parts.clock.cancel(this.#timer)
  }

  /** @param oldest the number of the oldest message at the previous check */
  #schedule(oldest: number | undefined): void {
    if (this.#isStopped) return
    const { clock } = this.#parts
    this.#timer = clock.after(Math.max(CHECK_MS, this.#quietUntilMs - clock.monotonicMs()), async () => {
      const watchCount = this.#watchCount
      // The application may have closed its pool. Other database errors surface in the application's own calls.
      const waiting = await this.#check(oldest).catch(() => undefined)
      this.#timer = undefined
      // The check may have missed a message that committed meanwhile.
      if (waiting !== undefined || watchCount !== this.#watchCount) this.#schedule(waiting)
    })
  }

  /** @returns the number of the oldest message, if it must be checked again */
  async #check(previous: number | undefined): Promise<number | undefined> {
    const { table, name, remedy, clock, logger } = this.#parts
    const send = table.sendInTime(clock)
    const [oldest] = await table.heads(send, { limit: 1 })
    if (oldest === undefined) return undefined
    const hasPublisher = await table.meta.hasPublisher(send, SILENT_MS)
    if (!hasPublisher && oldest.number !== previous) return oldest.number
    this.#quietUntilMs = clock.monotonicMs() + QUIET_MS
    if (hasPublisher) return oldest.number
    if (!this.#isStopped)
      logger.warn({ table: name }, `messages wait in ${name}, but no process publishes them; ${remedy}`)
    return undefined
  }
}
