import type { Logger } from '../../base/index.ts'
import { toError } from '../../base/index.ts'
import { Refused } from './errors.ts'
import { refusalOf } from './refusal.ts'

/** How the log names a saga. */
interface Named {
  readonly saga: string
  readonly id: string
}

/**
 * Rejections in a saga's function that no code has handled. Each is a forgotten `await`, and the function went on as if nothing had failed.
 *
 * A connection that is opened in the function may keep this object for as long as it is open, so it holds nothing else of the saga.
 */
export class Unawaited {
  readonly #named: Named
  readonly #logger: Logger
  readonly #rejections = new Set<{ readonly reason: unknown }>()
  /** What errors came from. */
  readonly #sources = new WeakMap<object, string>()
  /** Whether it is decided what becomes of the saga. */
  isOver = false
  /** Whether a step has failed since the function began, so that Node may still be about to tell of it. */
  anyFailed = false

  constructor(named: Named, logger: Logger) {
    this.#named = named
    this.#logger = logger
  }

  /** The function begins anew. */
  restart(): void {
    this.#rejections.clear()
    this.isOver = false
    this.anyFailed = false
  }

  /** Notes that `thrown` comes from `source`, and returns it. */
  failed<Thrown>(source: string, thrown: Thrown): Thrown {
    this.anyFailed = true
    if (thrown instanceof Error) this.#sources.set(thrown, source)
    return thrown
  }

  /** Node tells of a rejection. When it comes too late, it is logged. @returns what to call when it is handled after all */
  readonly hear = (reason: unknown): (() => void) => {
    if (this.isOver) {
      this.#logger.error(
        { ...this.#named, err: this.#errorOf(reason) },
        'a saga has ended without something that failed',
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
    const words = `${source} failed, and the function did not await it: ${cause.message}. Write await before each step`
    return refusalOf(cause) === undefined ? new Error(words, { cause }) : new Refused(words, { cause })
  }
}
