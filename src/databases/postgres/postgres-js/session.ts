import { type Clock, waitAtMost } from '../../../base/index.ts'
import {
  CANCEL_MS_MAX,
  detached,
  type Lendable,
  mayCancel,
  releaseAfter,
  type StatementQueue,
} from '../../sql/index.ts'
import { requestCancel } from '../cancel-request.ts'
import type { DriverSession, PostgresResult, Run } from '../driver.ts'
import { isReadOnly, sqlStateOf } from '../errors.ts'
import { NestedSettings } from '../local-settings.ts'
import { type JsListResult, namedRows } from '../result-values.ts'
import { behindGuard, runFirst } from './abandoned-work.ts'
import { BranchSql, sendText } from './branch-sql.ts'
import { JsConnection } from './connection.ts'
import { guardSql } from './guarded-sql.ts'
import { internalsOf } from './internals.ts'
import type { JsQueryShape, JsReservedShape, JsSqlShape } from './shapes.ts'

/** DISCARD ALL without DEALLOCATE, because the driver keeps using its prepared statements. */
const RENEW =
  'SET SESSION AUTHORIZATION DEFAULT; RESET ALL; CLOSE ALL; UNLISTEN *; SELECT pg_advisory_unlock_all(); ' +
  'DISCARD PLANS; DISCARD TEMP; DISCARD SEQUENCES'

const TERMINATE = 'SELECT pg_terminate_backend(pg_backend_pid())'

const TERMINATE_MS_MAX = 1_000
/** Both attempts to terminate a session fit into this. */
const SILENCE_MS_MAX = 3 * TERMINATE_MS_MAX

/** A reserved session of postgres.js. */
export class JsSession<Client> implements DriverSession<Client> {
  readonly canCancel = true
  readonly #sql: JsReservedShape
  readonly #pool: JsSqlShape
  readonly #clock: Clock
  readonly #connection: JsConnection
  #state: 'unused' | 'used' | 'returned' = 'unused'
  #lost: Error | undefined
  #branch: BranchSql | undefined
  #backend: BackendKey | undefined
  /** The statement of `sendFirst`. */
  #first: Promise<unknown> | undefined
  /** Concordat's latest statement, until the server has answered it. */
  #unanswered: { readonly query: JsQueryShape; readonly text: string } | undefined

  constructor(sql: JsReservedShape, pool: JsSqlShape, clock: Clock) {
    this.#clock = clock
    this.#sql = sql
    this.#pool = pool
    this.#connection = new JsConnection(sql, pool)
  }

  get id(): string | undefined {
    return this.#backend?.pid?.toString()
  }

  get backend(): object | undefined {
    return this.#backend
  }

  get lost(): Error | undefined {
    return this.#lost ?? this.#connection.closedBy
  }

  get cancelledWaits(): number | undefined {
    return this.#connection.cancelledWaits
  }

  lend(queue: StatementQueue): Lendable {
    if (this.#branch?.queue !== queue) this.#branch = new BranchSql(this.#sql, queue, this.run)
    return { client: this.#branch, queue, send: sendText, settings: { nested: () => new NestedSettings(this.run) } }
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
    const sending = behindGuard(this.run, () => send(this.#sql))
    this.#first = sending
    return sending
  }

  wasTerminatedInTransaction(error: unknown): boolean {
    return this.#connection.wasTerminatedInTransaction(error)
  }

  release(): void {
    if (this.#state === 'returned') return
    if (this.#lost !== undefined || isReadOnly(this.#branch?.queue.work.poisonedBy)) return this.discard()
    this.#giveBack()
  }

  /** RESET returns to the pool's settings, because they are startup parameters of the connection. */
  renew(): void {
    releaseAfter(this, this.#clock, this.#send(RENEW))
  }

  discard(): void {
    if (this.#state === 'returned') return
    const isIntact = this.#state === 'unused' && this.#lost === undefined
    this.#state = 'returned'
    this.#lose(new Error('the session was closed'))
    if (isIntact) this.#giveBack()
    else detached(() => this.#cancelAndClose()).catch(() => {})
  }

  #giveBack(): void {
    this.#state = 'returned'
    this.#sql.release()
  }

  async #cancelAndClose(): Promise<void> {
    const running = [this.#branch?.running, this.#unanswered?.query, this.#first].filter((query) => query !== undefined)
    const target = running.length > 0 && mayCancel(this.#unanswered?.text) ? this.#connection.cancelTarget() : undefined
    if (target !== undefined)
      await waitAtMost(this.#clock, CANCEL_MS_MAX, Promise.allSettled([requestCancel(target, this.#clock), ...running]))
    if (!(internalsOf(this.#pool).isTested && this.#connection.close())) await this.#closeThroughServer()
    this.#sql.release()
  }

  async #closeThroughServer(): Promise<void> {
    this.#branch?.endCopy()
    // The driver waits for the answer to a cancelled query until its `cancel_timeout`, or forever if it has none.
    const silence = this.#clock.after(SILENCE_MS_MAX, () => void this.#connection.close())
    await this.#terminate(TERMINATE)
    // The server may answer before it exits, and the pool must not hand out the connection meanwhile.
    await this.#terminate(TERMINATE)
    this.#clock.cancel(silence)
    // Behind a statement that waits for its description, the driver has sent neither.
    if (this.#connection.closedBy === undefined) this.#connection.close()
  }

  async #terminate(text: string): Promise<void> {
    try {
      await this.#sql.unsafe(text).signal(AbortSignal.timeout(TERMINATE_MS_MAX))
    } catch (error) {
      // The statement before it failed, so the server accepts only the end of the transaction.
      if (sqlStateOf(error) === '25P02') await this.#terminate(`ROLLBACK; ${TERMINATE}`)
    }
  }

  async #send(text: string): Promise<PostgresResult> {
    if (this.#lost !== undefined) throw this.#lost
    const { transform, parsers } = this.#pool.options
    const hasValues = Boolean(transform?.row?.from)
    let query: JsQueryShape | undefined
    try {
      query = this.#connection.query(text)
      this.#unanswered = { query, text }
      // If the application transforms whole rows, values pass unchanged, but bytes do not.
      const result = await (hasValues ? query.values() : query.raw())
      const results = isList(result) ? result : [result as JsResult]
      const [first] = results
      this.#backend = results.at(-1)?.state ?? undefined
      const parserOf = (type: number) => (text: string) => {
        const value = parsers?.[type] === undefined ? text : parsers[type](text)
        return transform?.value?.from === undefined ? value : transform.value.from(value, { name: '', type })
      }
      return {
        command: results.at(-1)?.command ?? '',
        rows: first === undefined ? [] : namedRows(first, transform?.column?.from, hasValues ? parserOf : undefined),
      }
    } catch (error) {
      if (sqlStateOf(error) === undefined) this.#lose(error as Error)
      throw error
    } finally {
      if (this.#unanswered?.query === query) this.#unanswered = undefined
    }
  }

  #lose(error: Error): void {
    this.#lost ??= error
    this.#branch?.queue.lose(error)
  }
}

interface JsResult extends JsListResult {
  readonly command?: string
  /** Of the connection that delivered the result. */
  readonly state?: BackendKey | null
}

/** One object for each connection. A pid alone may repeat, as after the restart of a container. */
interface BackendKey {
  readonly pid?: number
}

/** A string of several statements has a plain list of results. */
function isList(result: unknown): result is JsResult[] {
  return Array.isArray(result) && !('command' in result)
}
