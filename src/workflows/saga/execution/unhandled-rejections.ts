import type { Logger } from '../../../base/index.ts'
import { toError } from '../../../base/index.ts'
import { Refused } from '../errors.ts'
import { refusalMessageOf } from './refusal.ts'

/** The log fields that identify a saga. */
interface Named {
  readonly saga: string
  readonly id: string
}

/**
 * Collects the unhandled rejections in a saga's function. Each one is a missing `await`: the function continued as if
 * nothing had failed.
 *
 * A connection opened in the function may retain this object for as long as it is open, so the object references
 * nothing else of the saga.
 */
export class UnhandledRejections {
  readonly #named: Named
  readonly #logger: Logger
  readonly #rejections = new Set<{ readonly reason: unknown }>()
  /** The step or event that each error came from. */
  readonly #sources = new WeakMap<object, string>()
  /** Whether the saga's outcome is decided. */
  isOver = false
  /** Whether a step has failed in this run, so that Node may be about to report an unhandled rejection. */
  anyFailed = false

  constructor(named: Named, logger: Logger) {
    this.#named = named
    this.#logger = logger
  }

  /** Resets the state for a new run of the function. */
  restart(): void {
    this.#rejections.clear()
    this.isOver = false
    this.anyFailed = false
  }

  /** Records that `thrown` came from `source`, and returns it. */
  failed<Thrown>(source: string, thrown: Thrown): Thrown {
    this.anyFailed = true
    if (thrown instanceof Error) this.#sources.set(thrown, source)
    return thrown
  }

  /**
   * Called for each unhandled rejection. Only logs it if the saga's outcome is already decided. @returns a callback for
   * when the rejection is handled later
   */
  readonly report = (reason: unknown): (() => void) => {
    if (this.isOver) {
      this.#logger.error(
        { ...this.#named, err: this.#errorOf(reason) },
        'a promise that a saga did not await was rejected after its function had ended',
      )
      return () => {}
    }
    const rejection = { reason }
    this.#rejections.add(rejection)
    return () => void this.#rejections.delete(rejection)
  }

  /** @throws what the function would have thrown if it had awaited everything */
  check(): void {
    for (const { reason } of this.#rejections) throw this.#errorOf(reason)
  }

  #errorOf(reason: unknown): Error {
    const cause = toError(reason)
    const source = this.#sources.get(cause) ?? 'a promise'
    const message = `${source} failed, and the function did not await it: ${cause.message}. Write await before each step`
    return refusalMessageOf(cause) === undefined ? new Error(message, { cause }) : new Refused(message, { cause })
  }
}
