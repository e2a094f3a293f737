import { type Clock, sleep } from '../../base/index.ts'
import type { Cancellable } from './cancellation.ts'
import { ResourceExhaustedError, ResourceMisconfiguredError } from './errors.ts'

/** Places for prepared branches on one server. */
export interface PreparedSlots {
  readonly used: number
  /** The number of used slots from which branches are refused. */
  readonly limit: number
}

/** How a gate behaves, milliseconds. */
export interface PreparedSlotGateOptions {
  /** How long a count of the server's slots is valid. */
  readonly freshMs: number
  /** The same while the gate is closed. */
  readonly closedMs: number
  /** How long a branch waits for the gate to open before it is refused. */
  readonly patienceMs: number
}

export const SLOT_GATE_DEFAULTS: PreparedSlotGateOptions = { freshMs: 1_000, closedMs: 50, patienceMs: 250 }

/** This part of the places is kept free: for branches that were let in and are not prepared yet. */
const RESERVE = 0.1

/**
 * Keeps transactions out of a database whose places for prepared branches run out. They hear so when they begin, with
 * nothing done and no lock taken, rather than at PREPARE after all their work; and those that are at work find a place.
 *
 * It looks at the server about once a second, in the session of a branch that is prepared or begins, and counts the
 * branches of its own process in between. So it is no exact count: when many processes prepare at once, PREPARE may still be refused.
 */
export class PreparedSlotGate {
  readonly #resource: string
  readonly #clock: Clock
  readonly #options: PreparedSlotGateOptions
  #seen: PreparedSlots | undefined
  #seenMs = Number.NEGATIVE_INFINITY
  /** Own branches that were prepared since the look, less those that ended. */
  #own = 0
  #looking: Promise<void> | undefined

  constructor(resource: string, clock: Clock, options: PreparedSlotGateOptions = SLOT_GATE_DEFAULTS) {
    this.#resource = resource
    this.#clock = clock
    this.#options = options
  }

  /**
   * Lets a branch in.
   *
   * @param look asks the server
   * @returns resolves when it is in; undefined when it is in at once
   * @throws ResourceExhaustedError when there is no place after a little while; what `look` throws
   */
  admit(look: () => Promise<PreparedSlots>, signal?: Cancellable): Promise<void> | undefined {
    const isKnown = this.#seen !== undefined && this.#isKnown(this.#options.freshMs)
    return isKnown && this.#isOpen ? undefined : this.#admitLater(look, signal)
  }

  async #admitLater(look: () => Promise<PreparedSlots>, signal: Cancellable | undefined): Promise<void> {
    const { freshMs, closedMs, patienceMs } = this.#options
    const untilMs = this.#clock.monotonicMs() + patienceMs
    for (;;) {
      // The first look decides about all that came meanwhile.
      if (this.#seen === undefined && this.#looking !== undefined) await this.#looking.catch(() => {})
      const isKnown = this.#isKnown(this.#isOpen ? freshMs : closedMs)
      if (!isKnown) await this.#refresh(look)
      if (this.#isOpen) return
      if (signal?.aborted || this.#clock.monotonicMs() >= untilMs) throw this.#refusal()
      await sleep(this.#clock, closedMs)
    }
  }

  /** Whether a branch that asks the server anyway should ask for its places too. Then the next ones need not wait for a look. */
  get isDue(): boolean {
    return !this.#isKnown(this.#options.freshMs / 2)
  }

  /** Notes the server's places that a branch has seen. */
  saw(slots: PreparedSlots): void {
    this.#seen = slots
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

  get #isOpen(): boolean {
    return this.#seen === undefined || this.#seen.used + this.#own < this.#seen.limit
  }

  /** One look at a time: callers that come meanwhile go by the last one. */
  #isKnown(goodMs: number): boolean {
    return this.#looking !== undefined || this.#clock.monotonicMs() - this.#seenMs < goodMs
  }

  #refresh(look: () => Promise<PreparedSlots>): Promise<void> {
    const refresh = async (): Promise<void> => {
      try {
        this.saw(await look())
      } finally {
        this.#looking = undefined
      }
    }
    this.#looking = refresh()
    return this.#looking
  }

  #refusal(): ResourceExhaustedError {
    const { used, limit } = this.#seen!
    return new ResourceExhaustedError(
      `database "${this.#resource}" holds ${used + this.#own} prepared branches, and takes no new ones from ${limit} on; nothing was begun. Try again in a moment. If it stays so, branches wait for their end (concordat in-doubt shows them), or the server has too few places (max_prepared_transactions)`,
    )
  }
}

/** The number of used slots, out of `max`, from which branches are refused. One may always be used, whatever the reserve. */
export function limitOf(max: number): number {
  return Math.max(1, max - Math.max(1, Math.ceil(max * RESERVE)))
}

/** @throws ResourceMisconfiguredError for a limit that is no whole number from 1 */
export function checkPreparedMax(resource: string, preparedMax: number | undefined): void {
  if (preparedMax === undefined || (Number.isInteger(preparedMax) && preparedMax >= 1)) return
  throw new ResourceMisconfiguredError(
    resource,
    `the option preparedMax is ${preparedMax}, and must be a whole number from 1`,
  )
}
