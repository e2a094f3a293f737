import { type Deferred, deferred, systemClock, toError, withinTime } from '../../../base/index.ts'
import {
  CALL_MS_MAX,
  ConnectionWatch,
  type Lendable,
  SessionUse,
  type StatementQueue,
  warnOfAbandonedWork,
} from '../../sql/index.ts'
import type { DriverSession, PostgresDriver, Run } from '../driver.ts'
import { isReadOnly, isSurvived, noteSurvived, sqlStateOf } from '../errors.ts'
import { PostgresSettings } from '../local-settings.ts'
import { OWN_TYPES } from '../result-values.ts'
import { guardPgClient, mayLackSync, PG_CLIENTS, passQuery } from './guarded-client.ts'
import { PgPipeline } from './pipeline.ts'
import type { PgClientShape, PgPoolShape, PgResultShape } from './shapes.ts'

/** These need no parsers, so they go as a string: `pg` copies a configuration property by property, which is slow. */
const WITHOUT_ROWS = /^(?:BEGIN|COMMIT|ROLLBACK)\b/

/** Ends the search for a session if a listener of the pool begins a transaction in each. */
const REPLACED_MAX = 100

const watchedPools = new WeakSet<object>()

/** Adapts a `pg` pool. */
export function pgDriver<Client>(pool: PgPoolShape): PostgresDriver<Client> {
  if (!watchedPools.has(pool)) {
    watchedPools.add(pool)
    // First, because the application's listeners may keep a client's `query`.
    pool.prependListener?.('connect', (client) => ConnectionWatch.start(client, pool, PG_CLIENTS).tracker.end())
    pool.prependListener?.('acquire', (client) => ConnectionWatch.start(client, pool, PG_CLIENTS))
  }
  return { acquire: () => acquire(pool) }
}

/**
 * Uses a callback, which the pool calls in the same tick in which it removes its own error listener from the client. A
 * server that is shutting down ends a new session in the packet that opened it. With `await`, that error would find no
 * listener and crash the process.
 */
function acquire<Client>(pool: PgPoolShape, replaced = 0): Promise<PgSession<Client>> {
  let request: Deferred<PgSession<Client>> | undefined = deferred()
  const { promise } = request
  try {
    pool.connect((error, client) => {
      if (client === undefined) request?.reject(toError(error))
      else if (request !== undefined) new PgSession<Client>(client, pool).whenClean(request, replaced)
      // A new connection keeps this callback for its whole life, and would keep its first branch with it.
      request = undefined
    })
  } catch (error) {
    request?.reject(toError(error))
  }
  return promise
}

/**
 * Apart from `pipeline`, it uses only what `pg` documents: `query` with a string or a configuration, `release`, and the event `error`. Tracing
 * libraries wrap `query` and copy what they are given, so a custom query object would not reach the driver intact.
 */
class PgSession<Client> implements DriverSession<Client> {
  readonly #client: PgClientShape
  readonly #pool: PgPoolShape
  readonly #watch: ConnectionWatch<PgClientShape>
  readonly #onError = (error: Error): void => {
    this.#lost ??= error
  }
  readonly #use = new SessionUse()
  #lost: Error | undefined
  #queue: StatementQueue | undefined

  constructor(client: PgClientShape, pool: PgPoolShape) {
    this.#client = client
    this.#pool = pool
    this.#watch = ConnectionWatch.start(client, pool, PG_CLIENTS)
    // A checked-out client has no other listener: without one, a lost connection would end the process.
    client.on('error', this.#onError)
  }

  /** Answers `request` when the session is in no transaction. P10: our COMMIT must not commit what an earlier user has abandoned. */
  whenClean({ resolve, reject }: Deferred<PgSession<Client>>, replaced: number): void {
    const { tracker, mayBeInTransaction } = this.#watch
    if (!mayBeInTransaction) return resolve(this)
    const isAbandoned = tracker.isOpen === true
    if (isAbandoned) warnOfAbandonedWork()
    tracker.end()
    // The rollback also undoes what the pool's `acquire` listeners have set, so they must run again.
    const again = (): void => {
      this.release()
      acquire<Client>(this.#pool, replaced + 1).then(resolve, reject)
    }
    withinTime(systemClock, CALL_MS_MAX, this.run('ROLLBACK'), () => new Error('the session did not answer'))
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
    return PG_CLIENTS.isInTransaction(this.#client)
  }

  get id(): string | undefined {
    return this.#client.processID?.toString()
  }

  get lost(): Error | undefined {
    return this.#lost
  }

  get pipeline(): PgPipeline | undefined {
    // P1: nothing waits for a stream, and a wrapper of `query` may still hold it. A PREPARE that overtook it would leave it to commit by itself.
    if (this.#lost !== undefined || this.#queue?.work.hasStreamed === true) return undefined
    return PgPipeline.of(this.#client, this.#pool)
  }

  lend(queue: StatementQueue): Lendable {
    this.#queue = queue
    this.#use.begin()
    this.#watch.branch = { client: this.#client, queue, settings: new PostgresSettings(this.run) }
    return this.#watch.branch
  }

  guarded(lendable: Lendable): Client {
    return guardPgClient(lendable as Lendable<PgClientShape>) as Client
  }

  readonly run: Run = (sql) => {
    return new Promise((resolve, reject) => {
      // The session is closed, as `pool.query` does after an error.
      if (mayLackSync.delete(this.#client) && PgPipeline.of(this.#client, this.#pool)?.isIdle !== true)
        this.#lost ??= new Error('the session is not ready after a failed query')
      if (this.#lost !== undefined) return reject(this.#lost)
      const query = WITHOUT_ROWS.test(sql) ? sql : { text: sql, types: OWN_TYPES }
      passQuery(this.#client, 'concordat', query, (error: Error | null, result: PgResultShape | PgResultShape[]) => {
        if (error) return this.#failed(error, reject)
        const results = Array.isArray(result) ? result : [result]
        resolve({ command: results.at(-1)?.command ?? '', rows: results[0]?.rows ?? [] })
      })
    })
  }

  sendFirst<T>(send: (client: object) => Promise<T>): Promise<T> {
    return send(this.#client)
  }

  release(): void {
    if (isReadOnly(this.#queue?.work.poisonedBy) || this.#queue?.hasFailedToOpen === true) return this.discard()
    this.#use.end()
    this.#watch.branch = undefined
    this.#client.release()
    // Only now has the pool attached its own listener again.
    this.#client.removeListener('error', this.#onError)
  }

  discard(): void {
    this.#use.end()
    PgPipeline.abandon(this.#client)
    // Our listener stays on: a late error of a closed connection must not end the process.
    this.#client.release(this.#lost ?? true)
  }

  /** A translated severity may mean PANIC. An empty query shows whether the session has survived. */
  #failed(error: Error, reject: (error: Error) => void): void {
    if (sqlStateOf(error) === undefined) this.#lost ??= error
    if (this.#lost !== undefined || isSurvived(error)) return reject(error)
    passQuery(this.#client, 'concordat', ';', (failure: unknown) => reject(failure ? error : noteSurvived(error)))
  }
}
