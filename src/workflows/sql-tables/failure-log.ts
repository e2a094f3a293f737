import { type Clock, type Logger, toError, withCauses } from '../../base/index.ts'

/** A failure that has not occurred for this long is over. */
const OVER_MS = 60_000

/** Logs a failure of background work when it begins, and not at each retry. Another cause is logged again. */
export class FailureLog {
  readonly #clock: Clock
  readonly #logger: Logger
  /** When each failure last occurred, oldest first. */
  readonly #seenMs = new Map<string, number>()

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  warn(message: string, thrown: unknown, details: object = {}): void {
    const err = toError(thrown)
    const root: { readonly code?: unknown; readonly message?: unknown } = [...withCauses(err)].at(-1)!
    if (this.#isNew(`${message} ${root.code ?? root.message}`)) this.#logger.warn({ ...details, err }, message)
  }

  /** For a condition that is found again at each check. @param key identifies it, because the message may change */
  error(key: string, message: string, details: object): void {
    if (this.#isNew(key)) this.#logger.error(details, message)
  }

  #isNew(key: string): boolean {
    const nowMs = this.#clock.monotonicMs()
    for (const [old, seenMs] of this.#seenMs) {
      if (nowMs - seenMs < OVER_MS) break
      this.#seenMs.delete(old)
    }
    const isNew = !this.#seenMs.delete(key)
    this.#seenMs.set(key, nowMs)
    return isNew
  }
}
