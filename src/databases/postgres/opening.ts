import { type Gid, toError } from '../../base/index.ts'
import type { DeferredOpening, IsolationLevel } from '../sql/index.ts'
import { asOneString, type DriverSession, type OwnStatement } from './driver.ts'
import { explainAccess } from './errors.ts'

/**
 * The statements that begin a branch. SET LOCAL ends with the transaction, so at PREPARE the setting shows whether this
 * is still the transaction that we began. This detects any COMMIT that the statement filter missed.
 */
export function openingStatements(gid: Gid, isolation: IsolationLevel | undefined): readonly OwnStatement[] {
  return [
    { text: isolation === undefined ? 'BEGIN' : `BEGIN ISOLATION LEVEL ${isolation.toUpperCase()}` },
    { text: `SET LOCAL concordat.branch = '${gid}'`, isUnnamed: true },
  ]
}

/**
 * Begins a branch together with its first statement, which saves a round trip.
 *
 * P1: if the opening fails (because of a late cancel request, for example), the statement must not run. It would commit by itself, and
 * no abort could undo it. So it is sent at once only if both share one Sync: then the server skips it. Any other statement waits for the
 * answer.
 */
export class Opening implements DeferredOpening {
  isSent = false
  failure: Error | undefined
  readonly #resource: string
  readonly #held: DriverSession<unknown>
  readonly #statements: readonly OwnStatement[]

  constructor(resource: string, held: DriverSession<unknown>, statements: readonly OwnStatement[]) {
    this.#resource = resource
    this.#held = held
    this.#statements = statements
  }

  send<T>(first: () => T | PromiseLike<T>, isExtended: boolean): T | PromiseLike<T> {
    this.isSent = true
    const { pipeline } = this.#held
    if (isExtended && pipeline?.isIdle === true)
      return pipeline.precede(this.#statements, first, (error) => error && this.#fail(error))
    return this.#held.run(asOneString(this.#statements)).then(first, (error) => Promise.reject(this.#fail(error)))
  }

  #fail(error: unknown): Error {
    this.failure = explainAccess(this.#resource, toError(error))
    return this.failure
  }
}
