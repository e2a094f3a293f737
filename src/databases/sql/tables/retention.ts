import { type Clock, type Logger, option, type Timer, toError } from '../../../base/index.ts'
import { outside } from '../context/context.ts'

const INTERVAL_MS_MIN = 1_000
const INTERVAL_MS_MAX = 3_600_000
const RETRY_MS_MAX = 60_000
/** The pause between batches, so that the application gets its share of the pool and of the database. */
const BATCH_PAUSE_MS = 20

export const retentionOption: option.Check<number | undefined> = option.optional(
  option.rule<number>(
    'a whole number of milliseconds above 0',
    (value) => Number.isSafeInteger(value) && (value as number) > 0,
  ),
)

export interface RetentionParts {
  /** What is deleted, for the warning: `ended sagas`. */
  readonly what: string
  readonly keepMs: number
  /**
   * Deletes one small batch of the rows that are older than `keepMs` by the database's clock.
   *
   * @returns whether more may be left
   */
  readonly deleteBatch: () => Promise<boolean>
  readonly clock: Clock
  readonly logger: Logger
  readonly random?: () => number
}

/** Deletes expired rows in the background, a batch at a time. Its timer does not keep the process alive. */
export class Retention {
  readonly #parts: RetentionParts
  #timer: Timer | undefined
  #running: Promise<void> | undefined
  #state: 'new' | 'started' | 'stopped' = 'new'
  #isFailing = false

  constructor(parts: RetentionParts) {
    this.#parts = parts
  }

  /** Has no effect the second time, or after `stop`. */
  start(): void {
    if (this.#state !== 'new') return
    this.#state = 'started'
    // Start early, because the process may exit before a full interval has passed.
    this.#schedule(INTERVAL_MS_MIN)
  }

  /** Resolves when the running batch has ended. */
  async stop(): Promise<void> {
    this.#state = 'stopped'
    if (this.#timer !== undefined) this.#parts.clock.cancel(this.#timer)
    await this.#running
  }

  /** With jitter, so that processes that started together do not compete for the same rows. */
  #schedule(delayMs: number): void {
    if (this.#state === 'stopped') return
    const { clock, random = Math.random } = this.#parts
    this.#timer = clock.after(delayMs * (0.5 + random()), () => {
      this.#timer = undefined
      // The timer inherits the async context of the caller of `start`, which may be in a transaction.
      this.#running = outside(() => this.#deleteBatch())
    })
  }

  async #deleteBatch(): Promise<void> {
    const { what, keepMs, deleteBatch, logger } = this.#parts
    let hasMore = false
    try {
      hasMore = await deleteBatch()
      this.#isFailing = false
    } catch (error) {
      // One warning for each outage.
      if (!this.#isFailing) logger.warn({ err: toError(error) }, `could not delete ${what}; will try again`)
      this.#isFailing = true
    }
    // A pass may scan the whole table, so the interval grows with the retention period.
    const intervalMs = Math.max(INTERVAL_MS_MIN, keepMs / 10)
    this.#schedule(hasMore ? BATCH_PAUSE_MS : Math.min(intervalMs, this.#isFailing ? RETRY_MS_MAX : INTERVAL_MS_MAX))
  }
}
