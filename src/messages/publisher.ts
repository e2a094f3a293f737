import { type Clock, type Timer, toError, withinTime } from '../base/index.ts'
import { type Logger, outside } from '../client/index.ts'
import { BEAT_MS, type Send } from '../tables/index.ts'
import type { WaitingMessage } from './message.ts'
import type { OutboxTable, WaitingRow } from './outbox-table.ts'

/** Gives messages to a broker, in this order. Resolves when the broker has confirmed all of them. */
export type Publish = (messages: readonly WaitingMessage[]) => Promise<unknown>

export interface PublisherParts {
  readonly table: OutboxTable
  readonly publish: Publish
  readonly clock: Clock
  readonly logger: Logger
  /** The name of this process in the lease. */
  readonly id: string
}

/** How often a process looks for messages that it was not told of. */
const LOOK_MS = 500
/** When a process has been silent for so long, another one publishes. Sooner if its session has ended. */
const LEASE_MS = 5_000
const BATCH = 200
/** A broker that does not confirm within this time has failed. */
const PUBLISH_MS_MAX = 60_000
const PAUSE_MS_MAX = 30_000

/** Publishes the waiting messages of an outbox, while no other process does. */
export class Publisher {
  readonly #parts: PublisherParts
  readonly #send: Send
  #timer: Timer | undefined
  #looking: Promise<void> | undefined
  #looksAgain = false
  #renewing: Promise<void> | undefined
  #closing: Promise<void> | undefined
  #failures = 0
  /** Whether the table of keys may have rows that are not needed any more. */
  #isUntidy = false
  #pausedUntilMs = 0
  #leasedUntilMs = 0
  /** Lets the process end. */
  #release: (() => void) | undefined

  constructor(parts: PublisherParts) {
    this.#parts = parts
    this.#send = parts.table.sendInTime(parts.clock)
  }

  start(): void {
    if (this.#isClosed) return
    const { clock } = this.#parts
    this.#timer ??= clock.every(LOOK_MS, () => this.look())
    // A process that does nothing else must not end while it waits for messages.
    this.#release ??= clock.hold?.()
    this.look()
  }

  /** Looks for messages now. */
  look(): void {
    if (this.#timer === undefined || this.#isClosed) return
    if (this.#looking !== undefined) {
      this.#looksAgain = true
      return
    }
    this.#looking = outside(() => this.#publishAll()).finally(() => {
      this.#looking = undefined
      if (!this.#looksAgain) return
      this.#looksAgain = false
      this.look()
    })
  }

  /** Lets a batch under way end, and leaves the others to another process at once. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  get #isClosed(): boolean {
    return this.#closing !== undefined
  }

  async #close(): Promise<void> {
    const { table, clock, id } = this.#parts
    if (this.#timer === undefined) return
    clock.cancel(this.#timer)
    await this.#looking
    // A late renewal would take the lease again.
    await this.#renewing
    await table.leave(this.#send, id).catch((error: unknown) => this.#warn(error, 'could not end its lease'))
    this.#release?.()
  }

  async #publishAll(): Promise<void> {
    const { table, clock } = this.#parts
    if (clock.monotonicMs() < this.#pausedUntilMs) return
    try {
      // A process that has the lease looks at once. Others look first, because asking for the lease is a write.
      if (!this.#isLeased && (await table.waiting(this.#send, 1)).length === 0) return this.#tidy()
      while (!this.#isClosed && (this.#isLeased || (await this.#lease()))) {
        // After a failure one at a time, so that a message that its broker refuses holds up none before it.
        const rows = await table.waiting(this.#send, this.#failures > 0 ? 1 : BATCH)
        if (rows.length === 0) return this.#tidy()
        if (!(await this.#publish(rows))) return
      }
    } catch (error) {
      this.#warn(error, 'could not read its tables; this is tried again')
    }
  }

  /** @returns false when the broker did not take them */
  async #publish(rows: readonly WaitingRow[]): Promise<boolean> {
    const messages = rows.map(({ message }) => message)
    const { table, clock, publish } = this.#parts
    const renewed = (): void => {
      this.#renewing = undefined
    }
    const renewal = clock.every(BEAT_MS, () => {
      this.#renewing ??= this.#lease().then(renewed, renewed)
    })
    try {
      const late = (): Error => new Error(`no confirmation within ${PUBLISH_MS_MAX} ms`)
      await withinTime(clock, PUBLISH_MS_MAX, Promise.resolve(publish(messages)), late)
    } catch (error) {
      this.#failures += 1
      const pauseMs = Math.min(PAUSE_MS_MAX, 250 * 2 ** Math.min(this.#failures, 10))
      this.#pausedUntilMs = clock.monotonicMs() + pauseMs
      const [{ id: message, topic } = { id: '', topic: '' }] = messages
      const which = messages.length === 1 ? `message ${message} to ${topic}` : `${messages.length} messages`
      this.#warn(error, `could not publish ${which}; this is tried again, and later messages wait`)
      return false
    } finally {
      clock.cancel(renewal)
    }
    this.#failures = 0
    await table.remove(
      this.#send,
      rows.map(({ number }) => number),
    )
    this.#isUntidy ||= messages.some(({ key }) => key !== undefined)
    return true
  }

  /** Forgets keys that were used. It looks at all waiting messages, so it waits until they have left. A key that stays costs one small row. */
  async #tidy(): Promise<void> {
    const { table } = this.#parts
    if (!this.#isUntidy) return
    // MariaDB before 10.6 has no SKIP LOCKED.
    this.#isUntidy = await table.removeKeys(this.#send).catch(() => false)
  }

  /** Whether the lease lasts until it is renewed while a batch is published. */
  get #isLeased(): boolean {
    return this.#leasedUntilMs - this.#parts.clock.monotonicMs() > LEASE_MS - BEAT_MS
  }

  /** Takes or renews the lease. @returns false while another process has it */
  async #lease(): Promise<boolean> {
    const { table, clock, id } = this.#parts
    // Counted from before the statement, so it never lasts longer here than in the database.
    const untilMs = clock.monotonicMs() + LEASE_MS
    const isOurs = await table.lease(this.#send, id, LEASE_MS)
    this.#leasedUntilMs = isOurs ? untilMs : 0
    return isOurs
  }

  #warn(error: unknown, what: string): void {
    this.#parts.logger.warn({ err: toError(error) }, `the outbox ${what}`)
  }
}
