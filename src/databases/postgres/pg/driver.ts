import { type Clock, silentLogger, systemClock, toError, waitAtMost, warn, withinTime } from '../../../base/index.ts'
import {
  CALL_MS_MAX,
  CANCEL_MS_MAX,
  type ConnectionWatch,
  detached,
  type Lendable,
  mayCancel,
  poolLike,
  type StatementQueue,
  takeRelease,
  warnOfAbandonedWork,
} from '../../sql/index.ts'
import { requestCancel } from '../cancel-request.ts'
import type { DriverSession, PostgresDriver, PostgresResult, Row, Run } from '../driver.ts'
import { isReadOnly, isSurvived, isTermination, noteSurvived, sqlStateOf } from '../errors.ts'
import { NestedSettings } from '../local-settings.ts'
import { OWN_TYPES, reparsed } from '../result-values.ts'
import { WAIT_ROUTINE } from '../standby-wait.ts'
import { watchClient } from './class-watch.ts'
import { guardPgClient, mayLackSync, passQuery, pgQuery } from './guarded-client.ts'
import { canCancel, cancelTarget, destroySocket, mayBeBusy } from './internals.ts'
import { PgPipeline } from './pipeline.ts'
import type { PgClientShape, PgPoolShape, PgResultShape } from './shapes.ts'

/** Ends the search for a session if a listener of the pool begins a transaction in each. */
const REPLACED_MAX = 100

const watchedPools = new WeakSet<object>()

/** See `DriverSession.cancelledWaits`. */
const cancelledWaits = new WeakMap<object, { count: number }>()

/** Adapts a `pg` pool. */
export function pgDriver<Client>(pool: PgPoolShape, clock = systemClock): PostgresDriver<Client> {
  if (!watchedPools.has(pool)) {
    watchedPools.add(pool)
    // First, because the application's listeners may keep a client's `query`.
    pool.prependListener?.('connect', (client) => watchClient(client, pool).tracker.end())
    pool.prependListener?.('acquire', (client) => watchClient(client, pool))
  }
  const openSpare = async () => {
    const { options } = pool as { readonly options?: { readonly password?: unknown } }
    // The password is not enumerable.
    const spare = poolLike(
      pool as PgPoolShape & { end(): Promise<void> },
      { ...options, password: options!.password },
      'connect',
    )
    return { ...pgDriver<Client>(spare, clock), close: () => spare.end() }
  }
  return { acquire: () => detached(() => acquire(pool, clock)), openSpare }
}

/**
 * Uses a callback, which the pool calls in the same tick in which it removes its own error listener from the client. A
 * server that is shutting down ends a new session in the packet that opened it. With `await`, that error would find no
 * listener and crash the process.
 */
function acquire<Client>(pool: PgPoolShape, clock: Clock, replaced = 0): Promise<PgSession<Client>> {
  let request: PromiseWithResolvers<PgSession<Client>> | undefined = Promise.withResolvers()
  const { promise } = request
  try {
    pool.connect((error, client) => {
      if (client === undefined) request?.reject(toError(error))
      else if (request !== undefined) new PgSession<Client>(client, pool, clock).whenClean(request, replaced)
      // A new connection keeps this callback for its whole life, and would keep its first branch with it.
      request = undefined
    })
  } catch (error) {
    request?.reject(toError(error))
  }
  return promise
}

/**
 * Apart from `pipeline` and `discard`, it uses only what `pg` documents: `query` with a string or a configuration, `release`, and the event `error`. Tracing
 * libraries wrap `query` and copy what they are given, so a custom query object would not reach the driver intact.
 */
class PgSession<Client> implements DriverSession<Client> {
  readonly #client: PgClientShape
  readonly #pool: PgPoolShape
  readonly #release: PgClientShape['release']
  readonly #clock: Clock
  readonly #watch: ConnectionWatch
  readonly #waits: { readonly count: number } | undefined
  readonly #onError = (error: Error): void => {
    this.#lost ??= error
  }
  #lost: Error | undefined
  #queue: StatementQueue | undefined
  /** Concordat's latest statement, until the server has answered it. */
  #unanswered: string | undefined
  #isDiscarded = false
  #attached: PgPipeline | undefined

  constructor(client: PgClientShape, pool: PgPoolShape, clock: Clock) {
    this.#client = client
    this.#clock = clock
    this.#pool = pool
    this.#release = takeRelease(client)
    this.#watch = watchClient(client, pool)
    // pg-native prints warnings, and does not pass them on.
    if (client.native === undefined) this.#waits = cancelledWaits.get(client) ?? countCancelledWaits(client)
    // A checked-out client has no other listener: without one, a lost connection would end the process.
    client.on('error', this.#onError)
  }

  /** Answers `request` when the session is in no transaction. P10: our COMMIT must not commit what an earlier user has abandoned. */
  whenClean({ resolve, reject }: PromiseWithResolvers<PgSession<Client>>, replaced: number): void {
    const { tracker } = this.#watch
    const isAbandoned = tracker.isOpen === true
    // The server's report lags behind the statements that are still in flight.
    if (!isAbandoned && !tracker.mayBeInterrupted && (this.isInTransaction ?? tracker.isOpen) === false)
      return resolve(this)
    if (isAbandoned) warnOfAbandonedWork()
    tracker.end()
    // The rollback also undoes what the pool's `acquire` listeners have set, so they must run again.
    const again = (): void => {
      this.release()
      acquire<Client>(this.#pool, this.#clock, replaced + 1).then(resolve, reject)
    }
    withinTime(this.#clock, CALL_MS_MAX, this.run('ROLLBACK'), () => new Error('the session did not answer'))
      .then(
        () => (isAbandoned && replaced < REPLACED_MAX ? again() : resolve(this)),
        (error: Error) => {
          reject(error)
          this.discard()
        },
      )
      .catch(reject)
  }

  get isInTransaction(): boolean | undefined {
    const status = this.#client.getTransactionStatus?.()
    return status === 'T' || status === 'E' ? true : status === 'I' ? false : undefined
  }

  get id(): string | undefined {
    return this.#client.processID?.toString()
  }

  /** A client never reconnects. */
  get backend(): object {
    return this.#client
  }

  get lost(): Error | undefined {
    return this.#lost
  }

  get cancelledWaits(): number | undefined {
    return this.#waits?.count
  }

  get canCancel(): boolean {
    return canCancel(this.#client)
  }

  get pipeline(): PgPipeline | undefined {
    // P1: nothing waits for a stream, and a wrapper of `query` may still hold it. A PREPARE that overtook it would leave it to commit by itself.
    if (this.#lost !== undefined || this.#queue?.work.hasStreamed === true) return undefined
    return this.#pipeline()
  }

  /** Not in the constructor: a new client is handed out before it has all of its members. */
  #pipeline(): PgPipeline | undefined {
    this.#attached ??= PgPipeline.of(this.#client, this.#pool)
    return this.#attached
  }

  lend(queue: StatementQueue): Lendable {
    this.#queue = queue
    this.#watch.branch = {
      client: this.#client,
      queue,
      send: pgQuery,
      settings: { nested: () => new NestedSettings(this.run) },
    }
    return this.#watch.branch
  }

  guarded(lendable: Lendable): Client {
    return guardPgClient(lendable as Lendable<PgClientShape>) as Client
  }

  readonly run: Run = (sql) => {
    return new Promise((resolve, reject) => {
      // The session is closed, as `pool.query` does after an error.
      if (mayLackSync.delete(this.#client) && this.#pipeline()?.isIdle !== true)
        this.#lost ??= new Error('the session is not ready after a failed query')
      if (this.#lost !== undefined) return reject(this.#lost)
      const query = { text: sql, types: OWN_TYPES }
      this.#unanswered = sql
      passQuery(this.#client, query, (error: Error | null, result: PgResultShape | PgResultShape[]) => {
        if (error) return this.#failed(error, reject)
        this.#unanswered = undefined
        try {
          resolve(this.#resultOf(Array.isArray(result) ? result : [result]))
        } catch (unrecognized) {
          reject(unrecognized)
        }
      })
    })
  }

  sendFirst<T>(send: (client: object) => Promise<T>): Promise<T> {
    return send(this.#client).catch((error: Error) => new Promise<T>((_, reject) => this.#failed(error, reject)))
  }

  wasTerminatedInTransaction(error: unknown): boolean {
    return isTermination(error) && this.#pipeline()?.isInTransaction === true
  }

  release(): void {
    if (this.#isDiscarded) return
    if (isReadOnly(this.#queue?.work.poisonedBy) || this.#queue?.hasFailedToOpen === true) return this.discard()
    this.#watch.release()
    this.#client.release = this.#release
    this.#client.release()
    // Only now has the pool attached its own listener again.
    this.#client.removeListener('error', this.#onError)
  }

  discard(): void {
    if (this.#isDiscarded) return
    this.#isDiscarded = true
    const [client, lost] = [this.#client, this.#lost]
    const unanswered = this.#pipeline()?.unanswered ?? this.#unanswered
    const isBusy = unanswered !== undefined || mayBeBusy(client)
    this.#lost ??= new Error('the session was closed')
    const close = (): void => {
      if (isBusy) destroySocket(client)
      else this.#clock.after(CANCEL_MS_MAX, () => destroySocket(client))
      // Our listener stays on: a late error of a closed connection must not end the process.
      client.release = this.#release
      client.release(lost ?? true)
    }
    if (!isBusy || !mayCancel(unanswered) || !canCancel(client)) return close()
    // The session keeps its place in the pool meanwhile, so that the server has no more sessions than the pool.
    detached(() => waitAtMost(this.#clock, CANCEL_MS_MAX, requestCancel(cancelTarget(client, this.#pool), this.#clock)))
      .then(close)
      .catch((error) => warn(silentLogger, {}, `a pool failed to take a session back: ${toError(error).message}`))
  }

  #resultOf(results: readonly PgResultShape[]): PostgresResult {
    const { rows = [], fields = [] } = results[0] ?? {}
    const client = this.#client
    // pg-native ignores the option `types`.
    const own = (row: Row): Row =>
      Object.fromEntries(
        fields.map(({ name, dataTypeID: type }) => [name, reparsed(type, row[name], client.getTypeParser!(type))]),
      )
    return { command: results.at(-1)?.command ?? '', rows: client.native === undefined ? rows : rows.map(own) }
  }

  /**
   * A translated severity may mean PANIC, and pg-native gives a lost connection the fields of the previous error. An empty query shows
   * whether the session has survived.
   */
  #failed(error: Error, reject: (error: Error) => void): void {
    const isNative = this.#client.native !== undefined
    if (sqlStateOf(error) === undefined) this.#lost ??= error
    if (this.#lost === undefined && !isNative && isSurvived(error)) return this.#survived(error, reject)
    const gone = (): void => reject(isNative ? Object.assign(error, { severity: 'FATAL' }) : error)
    if (this.#lost !== undefined) return gone()
    passQuery(this.#client, ';', (failure: unknown) => (failure ? gone() : this.#survived(error, reject)))
  }

  #survived(error: Error, reject: (error: Error) => void): void {
    this.#unanswered = undefined
    reject(noteSurvived(error))
  }
}

function countCancelledWaits(client: PgClientShape): { readonly count: number } {
  const waits = { count: 0 }
  cancelledWaits.set(client, waits)
  client.on('notice', ({ routine }) => {
    if (routine === WAIT_ROUTINE) waits.count += 1
  })
  return waits
}
