import type { Lendable, StatementQueue } from '../../sql/index.ts'
import type { DriverSession, PostgresResult, Run } from '../driver.ts'
import { isReadOnly, sqlStateOf } from '../errors.ts'
import { PostgresSettings } from '../local-settings.ts'
import { type JsListResult, namedRows } from '../result-values.ts'
import { behindGuard, runFirst } from './abandoned-work.ts'
import { BranchSql, COPY_IN_PROGRESS } from './branch-sql.ts'
import { guardSql } from './guarded-sql.ts'
import { connectionOf, type JsConnection } from './internals.ts'
import { isVersion3, type JsReservedShape, type JsSqlShape } from './shapes.ts'

/** DISCARD ALL without DEALLOCATE, because the driver keeps using its prepared statements. */
const RENEW =
  'SET SESSION AUTHORIZATION DEFAULT; RESET ALL; CLOSE ALL; UNLISTEN *; SELECT pg_advisory_unlock_all(); ' +
  'DISCARD PLANS; DISCARD TEMP; DISCARD SEQUENCES'

/** Returns no row, because version 3 would count it in the first result of the replacing connection. */
const TERMINATE = 'SELECT 1 WHERE pg_terminate_backend(pg_backend_pid()) IS NULL'

const TERMINATE_MS_MAX = 1_000

/**
 * A reserved session of postgres.js. After its connection has closed, version 3 leaves the reserved function usable,
 * and may have given the reopened connection to another caller. So a loss must be noticed at once, and nothing may be
 * sent afterwards.
 */
export class JsSession<Client> implements DriverSession<Client> {
  /** Version 3 keeps the error with which a server closed a connection, and throws it at the next reservation. */
  readonly closesBadly: boolean
  readonly #sql: JsReservedShape
  readonly #pool: JsSqlShape
  readonly #connection: JsConnection
  #state: 'unused' | 'used' | 'returned' = 'unused'
  #lost: Error | undefined
  #branch: BranchSql | undefined
  #id: string | undefined

  constructor(sql: JsReservedShape, pool: JsSqlShape) {
    this.closesBadly = isVersion3(sql)
    this.#sql = sql
    this.#pool = pool
    this.#connection = connectionOf(sql, pool, (error) => this.#lose(error))
  }

  get id(): string | undefined {
    return this.#id
  }

  get lost(): Error | undefined {
    return this.#lost ?? this.#connection.closedBy()
  }

  lend(queue: StatementQueue): Lendable {
    if (this.#branch?.queue !== queue) this.#branch = new BranchSql(this.#sql, queue, this.run)
    return { client: this.#branch, queue, settings: new PostgresSettings(this.run) }
  }

  guarded(lendable: Lendable): Client {
    return guardSql(lendable as Lendable<BranchSql>, this.#pool) as Client
  }

  readonly run: Run = (sql) => {
    if (this.#state !== 'unused') return this.#send(sql)
    this.#state = 'used'
    return runFirst(this.run, sql)
  }

  sendFirst<T>(send: (client: object) => Promise<T>): Promise<T> {
    this.#state = 'used'
    return behindGuard(this.run, () => send(this.#sql))
  }

  release(): void {
    if (this.#lost !== undefined || isReadOnly(this.#branch?.queue.work.poisonedBy)) return this.discard()
    this.#state = 'returned'
    this.#connection.unwatch()
    this.#sql.release()
  }

  /** RESET returns to the pool's settings, because they are startup parameters of the connection. */
  renew(): void {
    this.#send(RENEW).then(
      () => this.release(),
      () => this.discard(),
    )
  }

  discard(): void {
    if (this.#state !== 'returned') this.#close()
    this.#state = 'returned'
    this.#lose(new Error('the session was closed'))
  }

  /** Both versions take a closed connection back by themselves. */
  #close(): void {
    if (isVersion3(this.#sql)) {
      if (this.#lost === undefined) void this.#terminate(TERMINATE)
      // The driver sends no statement during a COPY that the application has left open.
      else if ((this.#lost as { code?: unknown }).code === COPY_IN_PROGRESS) this.#connection.close()
    } else if (this.#connection.close() === true || this.#state === 'unused') this.#sql.release()
    else void this.#closeThroughServer()
  }

  /** For version 4. It closes a connection that does not answer a cancelled query within its `cancel_timeout`. */
  async #closeThroughServer(): Promise<void> {
    this.#branch?.endCopy()
    await this.#terminate(TERMINATE)
    // The server may answer before it exits, and the pool must not hand out the connection meanwhile.
    await this.#terminate(TERMINATE)
    this.#sql.release()
  }

  async #terminate(text: string): Promise<void> {
    try {
      const query = this.#sql.unsafe(text)
      await (query.signal?.(AbortSignal.timeout(TERMINATE_MS_MAX)) ?? query)
    } catch (error) {
      // The statement before it failed, so the server accepts only the end of the transaction.
      if (sqlStateOf(error) === '25P02') await this.#terminate(`ROLLBACK; ${TERMINATE}`)
    }
  }

  async #send(text: string): Promise<PostgresResult> {
    if (this.#lost !== undefined) throw this.#lost
    const { transform } = this.#pool.options
    try {
      this.#branch?.assertNotCopying()
      const query = this.#connection.query(text)
      // If the application transforms whole rows, values pass unchanged, but bytes do not.
      const result = await (transform?.row?.from ? query.values() : query.raw())
      this.#connection.assertWatched()
      const results = isList(result) ? result : [result as JsResult]
      const [first] = results
      this.#id = results.at(-1)?.state?.pid?.toString()
      return {
        command: results.at(-1)?.command ?? '',
        rows: first === undefined ? [] : namedRows(first, transform?.column?.from),
      }
    } catch (error) {
      if (sqlStateOf(error) === undefined) this.#lose(error as Error)
      throw error
    }
  }

  #lose(error: Error): void {
    this.#lost ??= error
    this.#branch?.queue.lose(error)
  }
}

interface JsResult extends JsListResult {
  readonly command?: string
  /** The state of the connection that delivered the result. */
  readonly state?: { readonly pid?: number | null }
}

/** A string of several statements has a plain list of results. */
function isList(result: unknown): result is JsResult[] {
  return Array.isArray(result) && !('command' in result)
}
