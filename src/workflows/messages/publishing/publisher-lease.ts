import type { Clock } from '../../../base/index.ts'
import type { Send } from '../../../databases/sql/index.ts'
import { BEAT_MS } from '../../sql-tables/index.ts'
import type { OutboxMeta } from '../storage/outbox-meta.ts'

/**
 * Another process takes over after the holder has not renewed for this long, or sooner if the holder's session has
 * ended.
 */
const LEASE_MS = 5_000

export interface PublisherLeaseParts {
  readonly meta: OutboxMeta
  readonly send: Send
  readonly clock: Clock
  /** Identifies this process in the lease. */
  readonly id: string
}

/** The lease that elects one publisher for an outbox. It is renewed only while there is something to publish. */
export class PublisherLease {
  readonly #parts: PublisherLeaseParts
  #untilMs = 0
  #renewing: Promise<void> | undefined

  constructor(parts: PublisherLeaseParts) {
    this.#parts = parts
  }

  /** Whether the lease was renewed less than one renewal interval ago. */
  get isFresh(): boolean {
    return this.#untilMs - this.#parts.clock.monotonicMs() > LEASE_MS - BEAT_MS
  }

  /** Acquires or renews the lease. @returns false while another process holds it */
  async take(): Promise<boolean> {
    const { meta, send, clock, id } = this.#parts
    // Measured from before the statement, so that the lease never expires later here than in the database.
    const untilMs = clock.monotonicMs() + LEASE_MS
    const isOurs = await meta.lease(send, id, LEASE_MS)
    this.#untilMs = isOurs ? untilMs : 0
    return isOurs
  }

  async keepDuring<T>(work: () => Promise<T>): Promise<T> {
    const { clock } = this.#parts
    const renewed = (): void => {
      this.#renewing = undefined
    }
    const renewal = clock.every(BEAT_MS, () => {
      this.#renewing ??= this.take().then(renewed, renewed)
    })
    try {
      return await work()
    } finally {
      clock.cancel(renewal)
    }
  }

  async leave(): Promise<void> {
    const { meta, send, id } = this.#parts
    // A renewal still in flight would reacquire the lease.
    await this.#renewing
    await meta.leave(send, id)
  }
}
