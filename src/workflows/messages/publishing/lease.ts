import type { Clock } from '../../../base/index.ts'
import type { Send } from '../../../databases/sql/index.ts'
import { BEAT_MS } from '../../sql-tables/index.ts'
import type { OutboxMeta } from '../storage/outbox-meta.ts'

/** When a process has been silent for this long, another one publishes. Sooner if its session has ended. */
const LEASE_MS = 5_000

export interface LeaseParts {
  readonly meta: OutboxMeta
  readonly send: Send
  readonly clock: Clock
  /** The name of this process in the lease. */
  readonly id: string
}

/** The right to publish. It is renewed only while there is something to publish. */
export class Lease {
  readonly #parts: LeaseParts
  #untilMs = 0
  #renewing: Promise<void> | undefined

  constructor(parts: LeaseParts) {
    this.#parts = parts
  }

  /** Whether it lasts until `keepDuring` would renew it. */
  get isFresh(): boolean {
    return this.#untilMs - this.#parts.clock.monotonicMs() > LEASE_MS - BEAT_MS
  }

  /** Takes or renews it. @returns false while another process has it */
  async take(): Promise<boolean> {
    const { meta, send, clock, id } = this.#parts
    // Counted from before the statement, so it never lasts longer here than in the database.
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
    // A late renewal would take the lease again.
    await this.#renewing
    await meta.leave(send, id)
  }
}
