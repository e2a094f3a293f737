import type { Logger } from '../../../base/index.ts'
import { type Clock, toError, withinTime } from '../../../base/index.ts'
import type { WaitingMessage } from '../message.ts'
import type { PublishFailure } from '../storage/outbox-meta.ts'
import type { RowHead, WaitingRow } from '../storage/rows.ts'
import type { Backlog } from './backlog.ts'
import type { PublisherLease } from './publisher-lease.ts'
import type { Retries } from './retries.ts'

/**
 * Delivers messages to a broker in the given order. Resolves when the broker has confirmed all of them. A batch has up
 * to 200 messages or 512 KiB. A call that hangs delays every message for a minute, so give it a timeout.
 */
export interface Publish {
  (messages: readonly WaitingMessage[]): Promise<unknown>
  /** Throws for a message that this function can never publish. `send()` calls it before the message is stored. */
  readonly check?: (message: WaitingMessage) => void
}

export interface DeliveryParts {
  readonly backlog: Backlog
  readonly retries: Retries
  readonly lease: PublisherLease
  readonly publish: Publish
  readonly clock: Clock
  readonly logger: Logger
  /** Called with the messages that were published. */
  readonly onPublished: (rows: readonly WaitingRow[]) => void
  /** Called when the oldest of the rejected messages has failed. */
  readonly onFailure: (failure: PublishFailure) => void
}

/** A publish call that the broker does not confirm within this time counts as failed. */
const PUBLISH_MS_MAX = 60_000
/**
 * The minimum interval between warnings about failed batches. A broker with a low size limit rejects batches
 * repeatedly.
 */
const BATCH_WARNING_MS = 60_000

/**
 * Delivers the backlog to the broker. A failed batch is halved and retried immediately, until a single message fails.
 * That message is then retried alone with exponential backoff, while messages with other keys are published.
 */
export class Delivery {
  readonly #parts: DeliveryParts
  readonly #size = new BatchSize()
  #warnedMs = Number.NEGATIVE_INFINITY

  constructor(parts: DeliveryParts) {
    this.#parts = parts
  }

  /** Performs one due retry and publishes one batch. @returns false if there was nothing to do */
  async step(): Promise<boolean> {
    const { backlog, retries, clock } = this.#parts
    const { firstOfStreak } = retries
    const rows = firstOfStreak === undefined ? await backlog.next(this.#size.limit) : await backlog.probe()
    const due = retries.due(clock.monotonicMs())
    if (rows.length === 0 && due === undefined) return false
    // Retry the oldest first, so that the backlog is published in order after an outage.
    if (firstOfStreak !== undefined && (await this.#retry(firstOfStreak, firstOfStreak === due))) return true
    if (due !== undefined && due !== firstOfStreak) await this.#retry(due, true)
    if (rows.length > 0) await this.#publishBatch(this.#size.cut(rows))
    return true
  }

  /** @returns whether the message is no longer pending */
  async #retry(head: RowHead, isDue: boolean): Promise<boolean> {
    const { backlog } = this.#parts
    const [row] = await backlog.reread(head)
    if (row === undefined) {
      backlog.forget([head.number])
      return true
    }
    const error = await this.#publish([row])
    if (error !== undefined && isDue) this.#failedAlone(row, error)
    return error === undefined
  }

  async #publishBatch(rows: readonly WaitingRow[]): Promise<void> {
    const error = await this.#publish(rows)
    if (error === undefined) this.#size.succeeded()
    else if (rows.length === 1) this.#failedAlone(rows[0]!, error)
    else this.#failedTogether(rows.length, error)
  }

  /** Returns an error of the broker, but throws an error of the database. */
  async #publish(rows: readonly WaitingRow[]): Promise<Error | undefined> {
    const { backlog, retries, lease, clock, publish, onPublished } = this.#parts
    const messages = rows.map(({ message }) => message)
    const late = (): Error => new Error(`no confirmation within ${PUBLISH_MS_MAX} ms`)
    try {
      await lease.keepDuring(() => withinTime(clock, PUBLISH_MS_MAX, Promise.resolve(publish(messages)), late))
    } catch (thrown) {
      return toError(thrown)
    }
    retries.succeeded(rows[0]!)
    await backlog.remove(rows)
    onPublished(rows)
    return undefined
  }

  #failedTogether(messages: number, err: Error): void {
    const { clock, logger } = this.#parts
    this.#size.failed(messages)
    if (clock.monotonicMs() - this.#warnedMs < BATCH_WARNING_MS) return
    this.#warnedMs = clock.monotonicMs()
    logger.warn({ err }, `the outbox could not publish ${messages} messages; it retries them in smaller batches`)
  }

  #failedAlone(row: WaitingRow, err: Error): void {
    const { retries, clock, logger, onFailure } = this.#parts
    const failures = retries.failed(row, clock.monotonicMs())
    if (retries.rows.every(({ number }) => number >= row.number))
      onFailure({ number: row.number, id: row.id, attempts: failures, error: err.message || err.name })
    if (!Number.isInteger(Math.log2(failures))) return
    const { id, topic, key } = row.message
    const effect = key === undefined ? 'it is retried' : 'it is retried, and later messages with its key wait'
    logger.warn(
      { err, id, topic, failures },
      `the outbox could not publish message ${id} to ${topic}; ${effect}. If the broker will never accept it, call setAside('${id}')`,
    )
  }
}

const MESSAGES_MAX = 200
/** Half of what Kafka and NATS accept by default. */
const BYTES_MAX = 512 * 1024
/**
 * The number of successful batches after a failure before the size grows. Otherwise every second batch would exceed a
 * broker's limit.
 */
const SUCCESSES_BEFORE_GROWTH = 4

/** The size limit of the next batch. It halves after a failure and doubles after successes. */
class BatchSize {
  #limit = MESSAGES_MAX
  #successesToGrow = 0

  get limit(): number {
    return this.#limit
  }

  /** The first rows that fit into a batch, at least one. */
  cut(rows: readonly WaitingRow[]): readonly WaitingRow[] {
    let bytes = 0
    const excess = rows.findIndex((row, index) => {
      bytes += bytesOf(row)
      return index > 0 && bytes > BYTES_MAX
    })
    if (excess === -1) return rows
    // Avoid reading rows that won't fit into the next batch either.
    this.#limit = excess
    return rows.slice(0, excess)
  }

  succeeded(): void {
    if (this.#successesToGrow > 0) this.#successesToGrow -= 1
    if (this.#successesToGrow === 0) this.#limit = Math.min(MESSAGES_MAX, this.#limit * 2)
  }

  failed(messages: number): void {
    this.#limit = Math.ceil(messages / 2)
    this.#successesToGrow = SUCCESSES_BEFORE_GROWTH
  }
}

function bytesOf({ message: { id, topic, key = '', body, headers } }: WaitingRow): number {
  return Buffer.byteLength(body) + Buffer.byteLength(id + topic + key + JSON.stringify(headers))
}
