import { type Clock, type Logger, toError, waitAtMost } from '../base/index.ts'
import { backoffMs } from './defaults.ts'

export interface BackgroundParts {
  readonly clock: Clock
  /** Returns a number from 0 to below 1, for the jitter of the back-off. */
  readonly random: () => number
  readonly logger: Logger
}

/** When to give up, and what to do then. */
export interface RepeatLimits {
  /** Default: no limit. */
  readonly attemptsMax?: number
  /** Called when the attempts are used up, or `stop()` came first. */
  readonly onGivenUp?: () => void
}

/**
 * Runs work that outlives its call: it ends branches and asks for outcomes. Each piece of work repeats its attempt with back-off until it
 * succeeds or `stop()` ends it. The coordinators' resolver then does what is left.
 */
export class Background {
  readonly #clock: Clock
  readonly #random: () => number
  readonly #logger: Logger
  #running = 0
  readonly #whenIdle: (() => void)[] = []
  readonly #sleepers = new Set<() => void>()
  #stopped = false

  constructor(parts: BackgroundParts) {
    this.#clock = parts.clock
    this.#random = parts.random
    this.#logger = parts.logger
  }

  /** The number of running pieces of work. */
  get size(): number {
    return this.#running
  }

  /** Repeats `attempt` until it returns true. @returns resolves after the last attempt */
  repeat(what: object, attempt: () => Promise<boolean>, limits: RepeatLimits = {}): Promise<unknown> {
    const loop = this.#loop(what, attempt, limits.attemptsMax ?? Number.POSITIVE_INFINITY)
    this.track(
      loop.then((done) => {
        if (!done) limits.onGivenUp?.()
      }),
    )
    return loop
  }

  /** Counts `work` as running until it resolves or rejects. */
  track(work: Promise<unknown>): void {
    this.#running += 1
    const ended = (): void => {
      this.#running -= 1
      if (this.#running === 0) for (const wake of this.#whenIdle.splice(0)) wake()
    }
    work.then(ended, ended)
  }

  /** Resolves when no work is running, or after `limitMs`. */
  idle(limitMs: number): Promise<void> {
    const allDone = async (): Promise<void> => {
      // One piece of work may begin another.
      while (this.#running > 0) await new Promise<void>((resolve) => this.#whenIdle.push(resolve))
    }
    return waitAtMost(this.#clock, limitMs, allDone())
  }

  /** Ends each piece of work after its present attempt. */
  stop(): void {
    this.#stopped = true
    for (const wake of this.#sleepers) wake()
    this.#sleepers.clear()
  }

  async #loop(what: object, attempt: () => Promise<boolean>, attemptsMax: number): Promise<boolean> {
    for (let count = 1; !this.#stopped && count <= attemptsMax; count++) {
      try {
        if (await attempt()) return true
      } catch (thrown) {
        this.#logger.warn({ ...what, attempt: count, err: toError(thrown) }, 'background work failed; trying again')
      }
      if (count < attemptsMax) await this.#sleep(backoffMs(count, this.#random()))
    }
    return false
  }

  #sleep(delayMs: number): Promise<void> {
    if (this.#stopped) return Promise.resolve()
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#clock.cancel(timer)
        this.#sleepers.delete(wake)
        resolve()
      }
      const timer = this.#clock.after(delayMs, wake)
      this.#sleepers.add(wake)
    })
  }
}
