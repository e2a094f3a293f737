import { systemClock, type Timer } from '../../../base/index.ts'
import { classify, mayUseInternals, POSTGRES_SYNTAX, versionOf } from '../../sql/index.ts'
import type { OwnStatement, Pipeline, PostgresResult, Row } from '../driver.ts'
import { noteSurvived, sqlStateOf } from '../errors.ts'
import { valueFrom } from '../result-values.ts'
import { encodeStatements } from './extended-messages.ts'
import type { PgClientShape } from './shapes.ts'

// The optional use of the private members of `pg`. internals.ts has those that are always used.

const TESTED_VERSIONS = [8, 11, 23] as const

/** The private members of a client. */
interface ClientInternals extends PgClientShape {
  readonly connectionParameters?: { readonly query_timeout?: unknown }
  /** Whether no query is in flight. */
  readonly readyForQuery?: unknown
  /** The query in flight. Newer versions use the second name, and warn about the first. */
  readonly activeQuery?: { readonly text?: unknown } | null
  readonly _activeQuery?: { readonly text?: unknown } | null
  /** Whether it sends a query before the last one is answered. */
  readonly pipeline?: unknown
}

/** The parts of a `pg` connection: it emits each message of the server as an event. */
interface Connection {
  readonly stream: Record<'cork' | 'uncork' | 'destroy', () => void> & {
    write(bytes: Buffer): unknown
    readonly writable: boolean
  }
  emit(event: string, ...args: unknown[]): boolean
}

interface Column {
  readonly name: string
  readonly dataTypeID: number
}

/** Statements that wait for their ReadyForQuery. */
interface Batch {
  readonly resolve: (result: PostgresResult) => void
  readonly reject: (error: unknown) => void
  /** The first statement. Only its rows are returned. */
  readonly main: OwnStatement
  /** Enforces the client's `query_timeout`. */
  readonly timer: Timer | undefined
  readonly rows: Row[]
  columns: readonly Column[]
  /** The tag of the last complete statement. */
  command: string
  error?: Error
}

/** Receives the result of the statements that were written ahead of a query of the client. */
type Prelude = (error: Error | undefined) => void

/** The command tags after which the session may lack our prepared statements. */
const DEALLOCATES = /^(?:DEALLOCATE|DISCARD ALL)/

/** The session has lost a prepared statement unnoticed, or has one that it should not have. */
const NAME_ERRORS: ReadonlySet<string | undefined> = new Set(['26000', '42P05'])

/** The columns of a statement are the same in all sessions, so only the first one asks for them. */
const columnsByText = new Map<string, readonly Column[]>()

/** The pools in which a session has reported one of `NAME_ERRORS`. The cause would hit their other sessions too, so none prepares any more. */
const unreliablePools = new WeakSet<object>()

const pipelines = new WeakMap<object, PgPipeline | undefined>()

/**
 * Writes Concordat's own statements directly to the socket of a `pg` client, and takes their answers before the client sees them. `pg`
 * can't do that itself, because it ends every query with a Sync.
 *
 * 1. It writes only while the client is idle. The server answers in order, so the next answers are the pipeline's.
 * 2. If a prelude fails, the socket is closed before the client learns of it. So no later statement runs outside of the transaction.
 */
export class PgPipeline implements Pipeline {
  ends = 0
  /** The last statement of the latest batch, until the server has answered it. */
  unanswered: string | undefined
  readonly #client: ClientInternals
  readonly #stream: Connection['stream']
  readonly #pool: object
  /** The texts of the session's prepared statements. */
  readonly #prepared = new Set<string>()
  /** `ends` at the last ReadyForQuery, if that was sent inside a transaction. */
  #endsInTransaction = -1
  #batch: Batch | undefined
  #prelude: Prelude | undefined
  /** The number of its statements that are not complete. */
  #preludeLength = 0

  private constructor(client: PgClientShape, connection: Connection, pool: object) {
    this.#client = client
    this.#pool = pool
    this.#stream = connection.stream
    const { emit } = connection
    connection.emit = (event, ...args) => this.#takes(event, args[0]) || emit.call(connection, event, ...args)
  }

  /** Undefined for untested versions, and for clients that work differently: pg-native, stand-ins for `pg`, and its own pipeline mode. */
  static of(client: ClientInternals, pool: object): PgPipeline | undefined {
    if (!pipelines.has(client)) pipelines.set(client, PgPipeline.#attach(client, pool))
    return pipelines.get(client)
  }

  static #attach(client: ClientInternals, pool: object): PgPipeline | undefined {
    if (!mayUseInternals(versionOf('pg', client), TESTED_VERSIONS)) return undefined
    const connection = client.connection as Partial<Connection> | undefined
    if (typeof connection?.emit !== 'function' || typeof connection.stream?.cork !== 'function') return undefined
    if (typeof client.readyForQuery !== 'boolean' || client.pipeline === true) return undefined
    return new PgPipeline(client, connection as Connection, pool)
  }

  get isIdle(): boolean {
    const isFree = this.#batch === undefined && this.#prelude === undefined
    return isFree && this.#client.readyForQuery === true && this.#stream.writable
  }

  /** Whether the server was in a transaction at its last ReadyForQuery, and has not reported the end of it since. */
  get isInTransaction(): boolean {
    return this.ends === this.#endsInTransaction
  }

  run(statements: readonly OwnStatement[]): Promise<PostgresResult> {
    return new Promise((resolve, reject) => {
      const main = statements[0]!
      const columns = columnsByText.get(main.text)
      const bytes = encodeStatements(statements, this.#reusable(), {
        described: columns ? undefined : main,
        syncs: true,
      })
      this.unanswered = statements.at(-1)!.text
      const timer = this.#startQueryTimeout(reject)
      this.#batch = { resolve, reject, main, timer, rows: [], columns: columns ?? [], command: '' }
      this.#stream.write(bytes)
    })
  }

  precede<T>(statements: readonly OwnStatement[], query: () => T, ended: Prelude): T {
    const bytes = encodeStatements(statements, this.#reusable(), { described: undefined, syncs: false })
    this.#preludeLength = statements.length
    this.#prelude = ended
    this.#stream.cork()
    try {
      this.#stream.write(bytes)
      return query()
    } finally {
      this.#stream.uncork()
    }
  }

  #reusable(): Set<string> | undefined {
    return unreliablePools.has(this.#pool) ? undefined : this.#prepared
  }

  /** The client applies its `query_timeout` only to its own queries. The error has the words of `pg`. */
  #startQueryTimeout(reject: Batch['reject']): Timer | undefined {
    const timeoutMs = Number(this.#client.connectionParameters?.query_timeout)
    if (!(timeoutMs > 0)) return undefined
    return systemClock.after(timeoutMs, () => {
      reject(new Error('Query read timeout'))
      this.#stream.destroy()
    })
  }

  #endBatch({ timer }: Batch): void {
    this.#batch = undefined
    if (timer !== undefined) systemClock.cancel(timer)
  }

  #forgetPrepared(error: unknown): void {
    // The server has skipped the later statements, so it has not prepared them.
    this.#prepared.clear()
    if (NAME_ERRORS.has(sqlStateOf(error))) unreliablePools.add(this.#pool)
  }

  /** @returns whether the event is not for the client */
  #takes(event: string, message: unknown): boolean {
    if (this.#mayEndTransaction(event, message)) this.ends += 1
    else if (event === 'readyForQuery') this.#endsInTransaction = this.ends
    if (this.#prelude !== undefined) return this.#takesForPrelude(this.#prelude, event, message)
    if (this.#batch !== undefined) return this.#takesForBatch(this.#batch, event, message)
    if (event === 'commandComplete' && DEALLOCATES.test((message as { text: string }).text)) this.#prepared.clear()
    return false
  }

  /** The status alone misses a transaction that is replaced within one query, and the tag alone a COMMIT that fails. */
  #mayEndTransaction(event: string, message: unknown): boolean {
    if (event === 'readyForQuery') return (message as { status: string }).status === 'I'
    if (event !== 'commandComplete') return false
    const tag = (message as { text: string }).text
    if (tag !== 'ROLLBACK') return tag === 'COMMIT' || tag === 'PREPARE TRANSACTION'
    // ROLLBACK TO SAVEPOINT has this tag too.
    const client = this.#client
    const text = ('_activeQuery' in client ? client._activeQuery : client.activeQuery)?.text
    return typeof text !== 'string' || classify(text, POSTGRES_SYNTAX).ending !== undefined
  }

  #takesForPrelude(ended: Prelude, event: string, message: unknown): boolean {
    switch (event) {
      case 'closeComplete':
      case 'parseComplete':
      case 'bindComplete':
      case 'dataRow':
        return true
      case 'commandComplete':
        if (--this.#preludeLength > 0) return true
        this.#prelude = undefined
        ended(undefined)
        return true
      case 'errorMessage':
      case 'error':
      case 'end':
        this.#prelude = undefined
        this.#forgetPrepared(errorOf(message))
        this.#stream.destroy()
        ended(errorOf(message))
        // `query` may have started a batch.
        return this.#batch !== undefined && this.#takesForBatch(this.#batch, 'end', message)
      default:
        return false
    }
  }

  #takesForBatch(batch: Batch, event: string, message: unknown): boolean {
    switch (event) {
      case 'closeComplete':
      case 'parseComplete':
      case 'bindComplete':
        return true
      case 'noData':
      case 'rowDescription':
        batch.columns = (message as { fields?: readonly Column[] }).fields ?? []
        if (batch.main.isUnnamed !== true) columnsByText.set(batch.main.text, batch.columns)
        return true
      case 'dataRow':
        if (batch.command === '') batch.rows.push(rowOf(batch.columns, message))
        return true
      case 'commandComplete':
        batch.command = (message as { text: string }).text
        return true
      case 'errorMessage':
        this.#forgetPrepared(message)
        batch.error = message as Error
        return true
      case 'readyForQuery':
        this.unanswered = undefined
        this.#endBatch(batch)
        if (batch.error !== undefined) batch.reject(noteSurvived(batch.error))
        else batch.resolve({ command: firstWordOf(batch.command), rows: batch.rows })
        // An idle client only notes the status of the transaction. A busy one would take this for the end of its query.
        return this.#client.readyForQuery !== true
      case 'error':
      case 'end':
        this.#endBatch(batch)
        batch.reject(batch.error ?? errorOf(message))
        return false
      default:
        return false
    }
  }
}

function firstWordOf(tag: string): string {
  const space = tag.indexOf(' ')
  return space < 0 ? tag : tag.slice(0, space)
}

function rowOf(columns: readonly Column[], message: unknown): Row {
  const { fields } = message as { fields: readonly (string | null)[] }
  const row: Record<string, unknown> = {}
  columns.forEach(({ name, dataTypeID }, index) => {
    const text = fields[index] ?? null
    row[name] = text === null ? null : valueFrom(dataTypeID, text)
  })
  return row
}

/** The event `end` has no argument. These are the words of `pg` for it. */
function errorOf(message: unknown): Error {
  return (message as Error | undefined) ?? new Error('Connection terminated unexpectedly')
}
