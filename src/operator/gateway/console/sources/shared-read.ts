import { type Clock, toError, waitAtMost } from '../../../../base/index.ts'

/** After a read, the database rests this many times as long, so a slow query uses at most 5% of one connection. */
const REST_FACTOR = 20
const REST_MS_MAX = 60_000
/** How long a page waits for a new result if it has an earlier one, and how much longer that one may be shown. */
const REFRESH_MS_MAX = 250
const STALE_MS_MAX = 10_000
/** How long a page waits for a read in all. The read continues, and a later poll gets its result. */
const ANSWER_MS_MAX = 5_000

/** A page states the age of a result that is older than this. */
const CURRENT_MS_MAX = 10_000

/** The read has not ended yet. */
export class StillReading extends Error {}

/**
 * One query of the console. All browsers share its result, and it never runs twice at a time, so requests do not pile
 * up in a database that is slow or locked.
 */
export class SharedRead<T> {
  readonly #clock: Clock
  readonly #work: () => Promise<T>
  readonly #freshMs: number
  readonly #restMsMax: number
  #last: { readonly result: T | Error; readonly readMs: number; readonly untilMs: number } | undefined
  #running: { readonly result: Promise<T | Error>; readonly sinceMs: number } | undefined

  /**
   * @param freshMs the shortest time for which a result is reused
   * @param restMsMax the longest
   */
  constructor(clock: Clock, work: () => Promise<T>, freshMs = 500, restMsMax = REST_MS_MAX) {
    this.#clock = clock
    this.#work = work
    this.#freshMs = freshMs
    this.#restMsMax = restMsMax
  }

  /** When the last result was read, by the wall clock; undefined if it is current. */
  get staleSinceMs(): number | undefined {
    const { result, readMs } = this.#last ?? {}
    if (readMs === undefined || result instanceof Error) return undefined
    return this.#clock.wallMs() - readMs > CURRENT_MS_MAX ? readMs : undefined
  }

  /** Never rejects. @param waitMs how long to wait if there is no earlier result */
  async get(waitMs = ANSWER_MS_MAX): Promise<T | Error> {
    const nowMs = this.#clock.monotonicMs()
    const last = this.#last
    if (last !== undefined && nowMs < last.untilMs) return last.result
    this.#running ??= this.#start(nowMs)
    const { result, sinceMs } = this.#running
    const earlier = last !== undefined && nowMs < last.untilMs + STALE_MS_MAX ? last : undefined
    if (earlier === undefined) this.#last = undefined
    const leftMs = Math.max(0, sinceMs + (earlier === undefined ? waitMs : REFRESH_MS_MAX) - nowMs)
    const wrapped = result.then((value) => ({ result: value }))
    const found = (await waitAtMost(this.#clock, leftMs, wrapped)) ?? earlier
    return found === undefined ? new StillReading('it has not answered yet') : found.result
  }

  /** Call it after a change: the next `get` reads again. */
  forget(): void {
    this.#last = undefined
    this.#running = undefined
  }

  #start(sinceMs: number): { readonly result: Promise<T | Error>; readonly sinceMs: number } {
    const readMs = this.#clock.wallMs()
    const result = this.#work().catch(explain)
    void result.then((value) => {
      if (this.#running?.result !== result) return
      const nowMs = this.#clock.monotonicMs()
      const restMs = value instanceof Error ? 0 : Math.min(this.#restMsMax, REST_FACTOR * (nowMs - sinceMs))
      this.#last = {
        result: value,
        readMs,
        untilMs: nowMs + Math.max(restMs, value instanceof Error ? 500 : this.#freshMs),
      }
      this.#running = undefined
    })
    return { result, sinceMs }
  }
}

/** Node.js reports a refused connection to a host with two addresses without a message. */
function explain(thrown: unknown): Error {
  const error: NodeJS.ErrnoException = toError(thrown)
  return error.message === '' ? new Error(error.code ?? error.name) : error
}
