import { assert, type Gid, toError } from '../../../base/index.ts'
import type { BeginOptions, DeferredOpening } from '../../sql/index.ts'
import { asOneString, type DriverSession, type OwnStatement, type Pipeline } from '../driver.ts'
import { explainAccess } from '../errors.ts'
import { SET_CHECK_CONNECTION, type ServerProfile } from '../setup-check.ts'

/** The statements that begin a branch. Their settings end with the transaction, so they are safe behind a pooler. */
export function beginning(
  { isolation, idleMsMax, lockWaitMs }: BeginOptions,
  profile: ServerProfile,
): readonly OwnStatement[] {
  const begin = { text: isolation === undefined ? 'BEGIN' : `BEGIN ISOLATION LEVEL ${isolation.toUpperCase()}` }
  const shorten = (name: string, ms: number | undefined, ownMs: number): readonly OwnStatement[] =>
    ms === undefined || ms >= ownMs ? [] : [{ text: `SET LOCAL ${name} = ${Math.ceil(ms)}`, isUnnamed: true }]
  const idle = shorten('idle_in_transaction_session_timeout', idleMsMax, profile.idleMsMax)
  return [begin, ...idle, ...shorten('lock_timeout', lockWaitMs, profile.lockWaitMs)]
}

/**
 * Begins a branch without a pipeline. At the commit, its marker shows whether the transaction is still the one that we began.
 *
 * @param checksConnection see `SET_CHECK_CONNECTION`
 */
export function openingSql(gid: Gid, statements: readonly OwnStatement[], checksConnection = false): string {
  const check = checksConnection ? `; ${SET_CHECK_CONNECTION}` : ''
  return `${asOneString(statements)}; ${markerSql(gid)}${check}`
}

export function markerSql(gid: Gid): string {
  return `SET LOCAL concordat.branch = '${gid}'`
}

type OpeningState =
  | { readonly kind: 'unsent' | 'sent' }
  /** `ends` is the pipeline's count when BEGIN was answered. */
  | { readonly kind: 'begun'; readonly ends: number; readonly isPipelined: boolean }
  | { readonly kind: 'failed'; readonly cause: Error }

/**
 * Begins a branch together with its first statement, which saves a round trip. It needs no marker, because the pipeline sees every end of
 * a transaction.
 *
 * P10: if BEGIN fails (because of a late cancel request, for example), the statement must not run. It would commit by itself. So it is
 * sent at once only if both share one Sync: then the server skips it. Any other statement waits for the answer.
 */
export class Opening implements DeferredOpening {
  readonly #resource: string
  readonly #held: DriverSession<unknown>
  readonly #pipeline: Pipeline
  #statements: readonly OwnStatement[]
  #state: OpeningState = { kind: 'unsent' }

  constructor(resource: string, held: DriverSession<unknown>, statements: readonly OwnStatement[]) {
    const { pipeline } = held
    assert(pipeline !== undefined, 'only a session with a pipeline defers its BEGIN')
    this.#resource = resource
    this.#held = held
    this.#pipeline = pipeline
    this.#statements = statements
  }

  get isSent(): boolean {
    return this.#state.kind !== 'unsent'
  }

  get failure(): Error | undefined {
    return this.#state.kind === 'failed' ? this.#state.cause : undefined
  }

  /** Whether the server has reported the end of the transaction. */
  get hasEnded(): boolean {
    return this.#state.kind === 'begun' && this.#state.ends !== this.#pipeline.ends
  }

  /** Whether a statement that the pipeline sends now certainly runs in the transaction. */
  get isIntact(): boolean {
    return this.#state.kind === 'begun' && !this.hasEnded && this.#held.pipeline?.isIdle === true
  }

  /** Whether BEGIN shared the round trip of the first statement. */
  get isPipelined(): boolean {
    return this.#state.kind === 'begun' && this.#state.isPipelined
  }

  /** Call it before `send`. The statement's rows are ignored. */
  add(statement: OwnStatement): void {
    this.#statements = [...this.#statements, statement]
  }

  send<T>(next: () => T | PromiseLike<T>, isExtended = false): T | PromiseLike<T> {
    assert(this.#state.kind === 'unsent', 'a branch begins once')
    this.#state = { kind: 'sent' }
    if (isExtended && this.#held.pipeline?.isIdle === true)
      return this.#pipeline.precede(this.#statements, next, (error) => this.#answered(error, true))
    const proceed = (error?: unknown): T | PromiseLike<T> => {
      this.#answered(error, false)
      return error === undefined ? next() : Promise.reject(this.failure)
    }
    return this.#held.run(asOneString(this.#statements)).then(() => proceed(), proceed)
  }

  #answered(error: unknown, isPipelined: boolean): void {
    assert(this.#state.kind === 'sent', 'BEGIN is answered once')
    this.#state =
      error === undefined
        ? { kind: 'begun', ends: this.#pipeline.ends, isPipelined }
        : { kind: 'failed', cause: explainAccess(this.#resource, toError(error)) }
  }
}
