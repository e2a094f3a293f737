import { type Clock, type Logger, toError, waitAtMost } from '../base/index.ts'
import { backoffMs } from './defaults.ts'
import { pause } from './pause.ts'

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
  readonly #parts: BackgroundParts
  #running = 0
  readonly #whenIdle: (() => void)[] = []
  readonly #stop = new AbortController()

  constructor(parts: BackgroundParts) {
    this.#parts = parts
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
    return waitAtMost(this.#parts.clock, limitMs, allDone())
  }

  /** Ends each piece of work after its present attempt. */
  stop(): void {
    this.#stop.abort()
  }

  async #loop(what: object, attempt: () => Promise<boolean>, attemptsMax: number): Promise<boolean> {
    const { clock, random, logger } = this.#parts
    const { signal } = this.#stop
    for (let count = 1; !signal.aborted && count <= attemptsMax; count++) {
      try {
        if (await attempt()) return true
      } catch (thrown) {
        logger.warn({ ...what, attempt: count, err: toError(thrown) }, 'background work failed; trying again')
      }
      if (count < attemptsMax) await pause(clock, backoffMs(count, random()), signal)
    }
    return false
  }
}
