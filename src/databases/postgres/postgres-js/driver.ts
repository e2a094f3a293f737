import type { Lendable, StatementQueue } from '../../sql/index.ts'
import { DriverMissingError, unsupportedPool } from '../../sql/index.ts'
import type { DriverSession, PostgresDriver, PostgresResult, Run } from '../driver.ts'
import { isReadOnly, sqlStateOf } from '../errors.ts'
import { PostgresSettings } from '../local-settings.ts'
import { type JsListResult, namedRows } from '../result-values.ts'
import { guardSql } from './guarded-sql.ts'
import { isCopying } from './query.ts'
import { JsReservations } from './reservations.ts'
import {
  isVersion3,
  type JsConnectionShape,
  type JsOwnQuery,
  type JsReservedShape,
  type JsSqlShape,
  type JsTransform,
} from './shapes.ts'

/** DISCARD ALL without DEALLOCATE, because the driver keeps using its prepared statements. */
const RENEW =
  'SET SESSION AUTHORIZATION DEFAULT; RESET ALL; CLOSE ALL; UNLISTEN *; SELECT pg_advisory_unlock_all(); ' +
  'DISCARD PLANS; DISCARD TEMP; DISCARD SEQUENCES'

/** Returns no row, because version 3 would count it in the first result of the replacing connection. */
const TERMINATE = 'SELECT 1 WHERE pg_terminate_backend(pg_backend_pid()) IS NULL'

/** The code of the driver's error for a statement during a COPY. */
const COPY_IN_PROGRESS = 'COPY_IN_PROGRESS'

/** Adapts a `sql` function of the `postgres` package (postgres.js). */
export function postgresJsDriver<Client>(sql: JsSqlShape): PostgresDriver<Client> {
  const reservations = JsReservations.of(sql)
  return {
    acquire: async () => new JsSession<Client>(await reservations.take(), sql.options.transform),
  }
}

/**
 * A reserved session of postgres.js. After its connection has closed, version 3 leaves the reserved function usable,
 * and may have given the reopened connection to another caller. So a loss must be noticed at once, and nothing may be
 * sent afterwards.
 */
class JsSession<Client> implements DriverSession<Client> {
  /** Version 3 keeps the error with which a server closed a connection, and throws it at the next reservation. */
  readonly closesBadly: boolean
  readonly #sql: JsReservedShape
  readonly #transform: JsTransform | undefined
  #connection: JsConnectionShape | undefined
  /** A query of Concordat. In version 4 it knows the connection. */
  #query: JsOwnQuery | undefined
  #lost: Error | undefined
  #queue: StatementQueue | undefined
  #id: string | undefined

  constructor(sql: JsReservedShape, transform: JsTransform | undefined) {
    this.closesBadly = isVersion3(sql)
    this.#sql = sql
    this.#transform = transform
  }

  get id(): string | undefined {
    return this.#id
  }

  get lost(): Error | undefined {
    return this.#lost ?? this.#query?.connection?.closed ?? undefined
  }

  lend(queue: StatementQueue): Lendable {
    this.#queue = queue
    return { client: this.#sql, queue, settings: new PostgresSettings(this.run) }
  }

  guarded(lendable: Lendable): Client {
    return guardSql(lendable as Lendable<JsReservedShape>) as Client
  }

  readonly run: Run = (sql) => this.#send(sql)

  release(): void {
    if (this.#lost !== undefined || isReadOnly(this.#queue?.work.poisonedBy)) return this.discard()
    if (this.#connection !== undefined) this.#connection.onclose = null
    this.#sql.release()
  }

  /** RESET returns to the pool's settings, because they are startup parameters of the connection. */
  renew(): void {
    this.#send(RENEW).then(
      () => this.release(),
      () => this.discard(),
    )
  }

  /** Both versions take a closed connection back by themselves. */
  discard(): void {
    if (!isVersion3(this.#sql)) this.#destroy()
    else if (this.#lost === undefined) this.#terminate(TERMINATE)
    // The driver sends no statement during a COPY that the application has left open.
    else if ((this.#lost as { code?: unknown }).code === COPY_IN_PROGRESS) this.#connection?.terminate()
    this.#connection = undefined
    this.#lose(new Error('the session was closed'))
  }

  /** For version 4. If nothing was sent yet, the session is only released. */
  #destroy(): void {
    this.#query?.connection?.destroy()
    this.#query = undefined
    this.#sql.release()
  }

  #terminate(text: string): void {
    this.#sql.unsafe(text, [], { onexecute: () => true }).catch((error) => {
      // The statement before it failed, so the server accepts only the end of the transaction.
      if (sqlStateOf(error) === '25P02') this.#terminate(`ROLLBACK; ${TERMINATE}`)
    })
  }

  async #send(text: string): Promise<PostgresResult> {
    if (this.#lost !== undefined) throw this.#lost
    try {
      // Early releases of version 3.4 would queue the statement forever. Later ones throw this error themselves.
      if (isCopying(this.#sql) && isVersion3(this.#sql))
        throw Object.assign(new Error('a COPY is still open'), { code: COPY_IN_PROGRESS })
      const query = this.#sql.unsafe(text, [], { onexecute: (connection) => this.#watch(connection) })
      if (this.#query?.connection === undefined) this.#query = query
      // If the application transforms whole rows, values pass unchanged, but bytes do not.
      const result = await (this.#transform?.row?.from ? query.values() : query.raw())
      const results = isList(result) ? result : [result as JsResult]
      const [first] = results
      this.#id = results.at(-1)?.state?.pid?.toString()
      return {
        command: results.at(-1)?.command ?? '',
        rows: first === undefined ? [] : namedRows(first, this.#transform?.column?.from),
      }
    } catch (error) {
      if (sqlStateOf(error) === undefined) this.#lose(error as Error)
      throw error
    }
  }

  /** Finds the connection of the reserved function in the same way as the driver's own `begin`. */
  #watch(connection: JsConnectionShape): boolean {
    this.#connection = connection
    connection.onclose = this.#lose
    return true
  }

  readonly #lose = (error: Error): void => {
    this.#lost ??= error
    this.#queue?.lose(error)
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

/** @throws DriverMissingError when the function can't be used */
export function assertReservable(sql: unknown): asserts sql is JsSqlShape {
  const { options } = sql as Partial<JsSqlShape>
  if (options === undefined) throw unsupportedPool('postgres', 'something else')
  if (options.fetch_types === false && isVersion3(sql as object))
    throw new DriverMissingError(
      'this postgres.js pool was made with fetch_types: false, and then sql.reserve() can wait forever (porsager/postgres issue 1219); leave that option out',
    )
  if (!preservesArrays(options.transform?.row?.from))
    throw new DriverMissingError(
      'this postgres.js pool has a function transform.row that can not take rows as lists, as sql`…`.values() gives them, and concordat reads its own rows so; let it return lists as they are, or use a pool without it',
    )
  if (options.transform?.row?.from !== undefined && !preservesStrings(options.transform))
    throw new DriverMissingError(
      "this postgres.js pool has a function transform.row and a function transform.value that changes strings, so Concordat can't read its own rows; use a pool with only one of them",
    )
}

function preservesStrings({ value }: JsTransform): boolean {
  const probe = 'concordat_Branch-0'
  return value?.from === undefined || value.from(probe, { name: 'branch', type: 25 }) === probe
}

/** The driver puts the rows of our own statements through this function, too. */
function preservesArrays(change: unknown): boolean {
  if (typeof change !== 'function') return true
  try {
    return (change(['7']) as readonly unknown[] | undefined)?.[0] === '7'
  } catch {
    return false
  }
}
