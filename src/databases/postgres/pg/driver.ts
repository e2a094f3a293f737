import { type Deferred, deferred, toError } from '../../../base/index.ts'
import { type Lendable, SessionUse, type StatementQueue, writeBatch } from '../../sql/index.ts'
import type { DriverSession, PostgresDriver, Run } from '../driver.ts'
import { isReadOnly, sqlStateOf } from '../errors.ts'
import { PostgresSettings } from '../local-settings.ts'
import { OWN_TYPES } from '../result-values.ts'
import { guardPgClient, mayLackSync } from './guarded-client.ts'
import { PgPipeline } from './pipeline.ts'
import type { PgClientShape, PgPoolShape, PgResultShape } from './shapes.ts'

/** These need no parsers, so they go as a string: `pg` copies a configuration property by property, which is slow. */
const WITHOUT_ROWS = /^(?:BEGIN|COMMIT|ROLLBACK)\b/

/** Adapts a `pg` pool. */
export function pgDriver<Client>(pool: PgPoolShape): PostgresDriver<Client> {
  return { acquire: () => acquire(pool) }
}

/**
 * Uses a callback, which the pool calls in the same tick in which it removes its own error listener from the client. A
 * server that is shutting down ends a new session in the packet that opened it. With `await`, that error would find no
 * listener and crash the process.
 */
function acquire<Client>(pool: PgPoolShape): Promise<PgSession<Client>> {
  let request: Deferred<PgSession<Client>> | undefined = deferred()
  const { promise } = request
  try {
    pool.connect((error, client) => {
      if (client === undefined) request?.reject(toError(error))
      else request?.resolve(new PgSession<Client>(client, pool))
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
  readonly #onError = (error: Error): void => {
    this.#lost ??= error
  }
  readonly #use = new SessionUse()
  #lost: Error | undefined
  #queue: StatementQueue | undefined

  constructor(client: PgClientShape, pool: PgPoolShape) {
    this.#client = client
    this.#pool = pool
    // A checked-out client has no other listener: without one, a lost connection would end the process.
    client.on('error', this.#onError)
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
    return { client: this.#client, queue, settings: new PostgresSettings(this.run) }
  }

  guarded(lendable: Lendable): Client {
    return guardPgClient(lendable as Lendable<PgClientShape>) as Client
  }

  readonly run: Run = (sql) => {
    return new Promise((resolve, reject) => {
      // The session is closed, as `pool.query` does after an error.
      if (mayLackSync.delete(this.#client) && this.#client.readyForQuery === false)
        this.#lost ??= new Error('the session is not ready after a failed query')
      if (this.#lost !== undefined) return reject(this.#lost)
      const query = WITHOUT_ROWS.test(sql) ? sql : { text: sql, types: OWN_TYPES }
      writeBatch.hold(this.#client.connection?.stream)
      this.#client.query(query, (error: unknown, result: PgResultShape | PgResultShape[]) => {
        if (error) {
          if (sqlStateOf(error) === undefined) this.#lost ??= error as Error
          return reject(error)
        }
        const results = Array.isArray(result) ? result : [result]
        resolve({ command: results.at(-1)?.command ?? '', rows: results[0]?.rows ?? [] })
      })
    })
  }

  release(): void {
    if (isReadOnly(this.#queue?.work.poisonedBy) || this.#queue?.hasFailedToOpen === true) return this.discard()
    this.#use.end()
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
}
