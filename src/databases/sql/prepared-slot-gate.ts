import { type Clock, sleep } from '../../base/index.ts'
import { ResourceExhaustedError } from './errors.ts'

/** The usage of one server's slots for prepared transactions. */
export interface PreparedSlots {
  readonly used: number
  /** The number of used slots from which branches are refused. */
  readonly limit: number
}

/** How long a count of the server's slots is valid. */
const FRESH_MS = 1_000
/** The same while the gate is closed. */
const CLOSED_MS = 50
/** How long a branch waits for the gate to open before it is refused. */
const PATIENCE_MS = 250

/** The fraction of slots kept free for branches that were admitted but are not prepared yet. */
const RESERVE = 0.1

/**
 * Admission control for a database that is running out of slots for prepared transactions. New branches are refused
 * when they begin, before any work or lock, rather than at PREPARE; running branches still find a slot.
 *
 * The gate counts the server's slots about once a second, in the session of a branch that begins or prepares, and
 * tracks this process's branches in between. The count is approximate: when many processes prepare at once, PREPARE may
 * still fail.
 */
export class PreparedSlotGate {
  readonly #resource: string
  readonly #clock: Clock
  readonly #preparedMax: number
  #seen: PreparedSlots | undefined
  #seenMs = Number.NEGATIVE_INFINITY
  /** Branches that this process prepared since the last count, minus those that it finished. */
  #own = 0
  #counting: Promise<void> | undefined

  /** @param preparedMax the option of that name, which lowers the limit of each count */
  constructor(resource: string, clock: Clock, preparedMax = Number.POSITIVE_INFINITY) {
    this.#resource = resource
    this.#clock = clock
    this.#preparedMax = preparedMax
  }

  /**
   * Admits a branch.
   *
   * @param count queries the server
   * @returns resolves on admission; undefined when the branch is admitted at once
   * @throws ResourceExhaustedError when no slot is free within `PATIENCE_MS`; what `count` throws
   */
  admit(count: () => Promise<PreparedSlots>, signal?: AbortSignal): Promise<void> | undefined {
    const isKnown = this.#seen !== undefined && this.#isKnown(FRESH_MS)
    return isKnown && this.#isOpen() ? undefined : this.#admitLater(count, signal)
  }

  async #admitLater(count: () => Promise<PreparedSlots>, signal: AbortSignal | undefined): Promise<void> {
    const untilMs = this.#clock.monotonicMs() + PATIENCE_MS
    for (;;) {
      // Callers that arrive during the first count wait for it.
      if (this.#seen === undefined && this.#counting !== undefined) await this.#counting.catch(() => {})
      const isKnown = this.#isKnown(this.#isOpen() ? FRESH_MS : CLOSED_MS)
      if (!isKnown) await this.#refresh(count)
      if (this.#isOpen()) return
      if (signal?.aborted || this.#clock.monotonicMs() >= untilMs) throw this.#refusal()
      await sleep(this.#clock, CLOSED_MS)
    }
  }

  /**
   * Whether a branch should add a slot count to a query that it sends anyway, so that later branches need not wait for
   * one.
   */
  get isDue(): boolean {
    return !this.#isKnown(FRESH_MS / 2)
  }

  /** Records a count of the server's slots. */
  update({ used, limit }: PreparedSlots): void {
    this.#seen = { used, limit: Math.min(limit, this.#preparedMax) }
    this.#seenMs = this.#clock.monotonicMs()
    this.#own = 0
  }

  /** A branch of this process was prepared. */
  increment(): void {
    this.#own++
  }

  /** A prepared branch of this process has ended. */
  decrement(): void {
    this.#own--
  }

  #isOpen(): boolean {
    return this.#seen === undefined || this.#seen.used + this.#own < this.#seen.limit
  }

  /** One count at a time: meanwhile, other callers use the previous one. */
  #isKnown(validMs: number): boolean {
    return this.#counting !== undefined || this.#clock.monotonicMs() - this.#seenMs < validMs
  }

  #refresh(count: () => Promise<PreparedSlots>): Promise<void> {
    const refresh = async (): Promise<void> => {
      try {
        this.update(await count())
      } finally {
        this.#counting = undefined
      }
    }
    this.#counting = refresh()
    return this.#counting
  }

  #refusal(): ResourceExhaustedError {
    const { used, limit } = this.#seen!
    return new ResourceExhaustedError(
      `database "${this.#resource}" holds ${used + this.#own} prepared branches, and takes no new ones from ${limit} on; nothing was begun. Try again in a moment. If this persists, branches are in doubt (concordat in-doubt shows them), or the server has too few slots (max_prepared_transactions)`,
    )
  }
}

/**
 * The number of used slots, out of `max`, from which branches are refused. One may always be used, whatever the
 * reserve.
 */
export function admissionLimit(max: number): number {
  return Math.max(1, max - Math.max(1, Math.ceil(max * RESERVE)))
}
