import { toError } from '../../../base/index.ts'
import type { Owned } from '../journal/saga-rows.ts'
import type { RunnerBase } from './runner-parts.ts'

/** A newly suspended saga wakes after this time, unless its runner confirms the wait first. */
export const UNCONFIRMED_WAIT_MS = 60_000
const CONFIRM_AFTER_MS = UNCONFIRMED_WAIT_MS / 2

/** What a saga waits for. */
export interface Wait {
  readonly owned: Owned
  readonly events: readonly string[]
  /** Its deadline, by the database's clock. */
  readonly untilMs: number | undefined
}

/**
 * Sagas that this runner suspended recently. A runner can't see whether a function is also awaiting something other
 * than its events, after which it would request a step. If the process dies before that, only a wake-up time resumes
 * the saga. So each wait starts with a provisional wake-up time, which the runner removes once the function has stayed
 * idle for `CONFIRM_AFTER_MS`.
 */
export class SuspendedSagas {
  readonly #parts: RunnerBase
  /** Oldest first. */
  readonly #waits = new Map<string, Wait & { readonly confirmMs: number }>()
  #isConfirming = false

  constructor(parts: RunnerBase) {
    this.#parts = parts
  }

  add(key: string, wait: Wait): void {
    this.#waits.delete(key)
    this.#waits.set(key, { ...wait, confirmMs: this.#parts.clock.monotonicMs() + CONFIRM_AFTER_MS })
  }

  delete(key: string): void {
    this.#waits.delete(key)
  }

  clear(): void {
    this.#waits.clear()
  }

  /** Confirms the waits that are old enough, one at a time. Never rejects. */
  async confirmDue(): Promise<void> {
    if (this.#isConfirming) return
    this.#isConfirming = true
    const { journal, clock, logger } = this.#parts
    try {
      for (const [key, { owned, events, untilMs, confirmMs }] of this.#waits) {
        if (confirmMs > clock.monotonicMs()) break
        this.#waits.delete(key)
        await journal.run((send) => journal.suspend(send, owned, events, untilMs))
      }
    } catch (error) {
      logger.debug({ err: toError(error) }, 'the wait of a saga could not be confirmed, so it runs once more')
    } finally {
      this.#isConfirming = false
    }
  }
}
