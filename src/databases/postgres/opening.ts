import { type Gid, toError } from '../../base/index.ts'
import type { DeferredOpening, IsolationLevel } from '../sql/index.ts'
import type { DriverSession, Pipeline } from './driver.ts'
import { explainAccess } from './errors.ts'

/** The statements that begin a branch, and mark its transaction. */
export function openingSql(gid: Gid, isolation: IsolationLevel | undefined): string {
  return `${beginSql(isolation)}; ${markerSql(gid)}`
}

function beginSql(isolation: IsolationLevel | undefined): string {
  return isolation === undefined ? 'BEGIN' : `BEGIN ISOLATION LEVEL ${isolation.toUpperCase()}`
}

/**
 * SET LOCAL ends with the transaction, so at PREPARE the setting shows whether this is still the transaction that we began. This detects
 * any COMMIT that the statement filter missed.
 */
function markerSql(gid: Gid | ''): string {
  return `SET LOCAL concordat.branch = '${gid}'`
}

/** Only a statement with this keyword sets a savepoint that the client can roll back to. */
function maySetSavepoint(text: string | undefined): boolean {
  return text === undefined || /savepoint/i.test(text)
}

/**
 * Begins a branch together with its first statement, which saves a round trip, and sets the marker only if the branch needs it.
 *
 * 1. P1: if BEGIN fails (because of a late cancel request, for example), the statement must not run. It would commit by itself, and no
 *    abort could undo it. So it is sent at once only if both share one Sync: then the server skips it. Any other statement waits for the
 *    answer.
 * 2. P1: a transaction without a marker is ours as long as the pipeline has seen none end. It gets the marker before its first savepoint,
 *    because the pipeline may take ROLLBACK TO for an end, and before a statement of ours that can't use the pipeline.
 */
export class Opening implements DeferredOpening {
  isSent = false
  failure: Error | undefined
  readonly #resource: string
  readonly #held: DriverSession<unknown>
  readonly #gid: Gid
  readonly #isolation: IsolationLevel | undefined
  /** Defined while the transaction has no marker. `ends` is the pipeline's count before BEGIN. */
  #unmarked: { readonly pipeline: Pipeline; readonly ends: number } | undefined

  constructor(resource: string, held: DriverSession<unknown>, gid: Gid, isolation: IsolationLevel | undefined) {
    this.#resource = resource
    this.#held = held
    this.#gid = gid
    this.#isolation = isolation
  }

  /** Whether the transaction has begun without a marker. */
  get isUnmarked(): boolean {
    return this.#unmarked !== undefined
  }

  /** Whether it has no marker, and a statement that the pipeline sends now certainly runs in it. */
  get isIntact(): boolean {
    const { pipeline } = this.#held
    return pipeline?.isIdle === true && pipeline.ends === this.#unmarked?.ends
  }

  precedes(text: string | undefined): boolean {
    return !this.isSent || (this.isUnmarked && maySetSavepoint(text))
  }

  send<T>(next: () => T | PromiseLike<T>, text?: string, isExtended = false): T | PromiseLike<T> {
    if (this.isSent) return this.#mark().then(next)
    this.isSent = true
    const { pipeline } = this.#held
    if (isExtended && pipeline?.isIdle === true && !maySetSavepoint(text)) {
      this.#unmarked = { pipeline, ends: pipeline.ends }
      return pipeline.precede([{ text: beginSql(this.#isolation) }], next, (error) => error && this.#fail(error))
    }
    const opening = this.#held.run(openingSql(this.#gid, this.#isolation))
    return opening.then(next, (error) => Promise.reject(this.#fail(error)))
  }

  async #mark(): Promise<void> {
    const { pipeline, ends } = this.#unmarked!
    this.#unmarked = undefined
    await this.#held.run(markerSql(this.#gid))
    // Only now have all earlier queries been answered. If one of them ended our transaction, the marker is in another one.
    if (pipeline.ends !== ends) await this.#held.run(markerSql(''))
  }

  #fail(error: unknown): Error {
    this.failure = explainAccess(this.#resource, toError(error))
    return this.failure
  }
}
