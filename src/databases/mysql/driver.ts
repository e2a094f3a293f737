import { systemClock, withinTime } from '../../base/index.ts'
import type { Lendable, PooledSession, StatementQueue } from '../sql/index.ts'
import { assertPool, CALL_MS_MAX, SessionUse, writeBatch } from '../sql/index.ts'
import { errnoOf, isDenied, isReadOnly } from './errors.ts'
import { guardConnection } from './guarded-connection.ts'
import { overridesFor, ownValue, type SessionOverrides, SHOW_SETTINGS } from './own-statements.ts'
import type { CoreConnectionShape, CorePoolShape, PromiseConnectionShape, PromisePoolShape } from './shapes.ts'

export type Row = Readonly<Record<string, unknown>>

/** Sends SQL without parameters. */
export type Run = (sql: string) => Promise<readonly Row[]>

/** One session from a pool. `Client` is what the application uses in a branch. */
export interface MysqlPooledSession<Client> extends PooledSession {
  /** Whether the pool has the option `multipleStatements`. */
  readonly allowsMultipleStatements: boolean
  /** Assigns the session to the transaction whose statements pass through `queue`. */
  lend(queue: StatementQueue): Lendable
  /** The application's client in that transaction. */
  guarded(lendable: Lendable): Client
  readonly run: Run
  /** Sends this statement before the session returns to its pool, to restore a setting. */
  beforeRelease(statement: string): void
}

/** What Concordat needs of a MySQL driver. */
export interface MysqlDriver<Client> {
  acquire(): Promise<MysqlPooledSession<Client>>
}

/** These need no options for their rows, so they go as a string: mysql2 copies options in a way that is slow in V8. */
const WITHOUT_ROWS = /^(?:XA (?!RECOVER)|INSERT [^;]*$)/

/** Adapts a mysql2 pool, with promises or with callbacks. @throws DriverMissingError when it is neither */
export function mysqlDriver<Client>(pool: unknown): MysqlDriver<Client> {
  assertPool('mysql', pool)
  return driverOver(() => (isPromisePool(pool) ? pool.getConnection() : takeCore(pool as CorePoolShape)))
}

/** The pool's first session shows whether its sessions need overrides. */
function driverOver<Client>(take: () => Promise<PromiseConnectionShape | CoreConnectionShape>): MysqlDriver<Client> {
  let overrides: SessionOverrides | undefined
  const override = async (session: Mysql2Session<Client>): Promise<void> => {
    overrides ??= overridesFor((await session.run(SHOW_SETTINGS)).map(Object.values))
    await session.override(overrides)
  }
  return {
    acquire: async () => {
      const session = new Mysql2Session<Client>(await take())
      if (overrides?.apply.length === 0) return session
      try {
        await withinTime(systemClock, CALL_MS_MAX, override(session), () => new Error('the session did not answer'))
        return session
      } catch (error) {
        session.discard()
        throw error
      }
    },
  }
}

export function isPromisePool(pool: unknown): pool is PromisePoolShape {
  const inner = (pool as PromisePoolShape | undefined)?.pool
  return typeof inner === 'object' && inner !== null
}

function takeCore(pool: CorePoolShape): Promise<CoreConnectionShape> {
  return new Promise((resolve, reject) =>
    pool.getConnection((error, connection) => (error ? reject(error) : resolve(connection))),
  )
}

class Mysql2Session<Client> implements MysqlPooledSession<Client> {
  readonly #given: PromiseConnectionShape | CoreConnectionShape
  readonly #core: CoreConnectionShape
  readonly #use = new SessionUse()
  #lost: Error | undefined
  #queue: StatementQueue | undefined
  /** Whether a privilege was missing. The session is then closed, because only a new one sees a later GRANT. */
  #wasDenied = false
  #restore: readonly string[] = []

  constructor(given: PromiseConnectionShape | CoreConnectionShape) {
    this.#given = given
    this.#core = 'connection' in given ? given.connection : given
    this.#core.on('error', this.#lose)
  }

  get id(): string | undefined {
    return this.#core.threadId?.toString()
  }

  /** A session of a read-only server counts as lost: the pool opens another one, which finds the new primary. */
  get lost(): Error | undefined {
    const poisonedBy = this.#queue?.work.poisonedBy
    if (isReadOnly(poisonedBy)) this.#lost ??= poisonedBy
    return this.#lost
  }

  get allowsMultipleStatements(): boolean {
    return this.#core.config?.multipleStatements === true
  }

  lend(queue: StatementQueue): Lendable {
    this.#queue = queue
    this.#use.begin()
    return { client: this.#core, queue }
  }

  guarded(lendable: Lendable): Client {
    const client = guardConnection(lendable as Lendable<CoreConnectionShape>)
    return (this.#given === this.#core ? client : client.promise()) as Client
  }

  readonly run: Run = async (sql) => {
    if (this.lost !== undefined) throw this.lost
    const query = WITHOUT_ROWS.test(sql)
      ? sql
      : ({ sql, rowsAsArray: false, nestTables: false, typeCast: ownValue } as const)
    writeBatch.hold(this.#core.stream)
    try {
      return await new Promise((resolve, reject) =>
        this.#core.query(query, [], (error, result) =>
          error ? reject(error) : resolve(Array.isArray(result) ? result : []),
        ),
      )
    } catch (error) {
      if (errnoOf(error) === undefined || isReadOnly(error)) this.#lose(error as Error)
      this.#wasDenied ||= isDenied(error)
      throw error
    }
  }

  /** Applies the overrides until `release`. */
  async override({ apply, restore }: SessionOverrides): Promise<void> {
    this.#restore = restore
    for (const statement of apply) await this.run(statement)
  }

  beforeRelease(statement: string): void {
    this.#restore = [statement, ...this.#restore]
  }

  release(): void {
    if (this.#wasDenied) return this.discard()
    if (this.#restore.length > 0) {
      const restoring = this.#restore.map((statement) => this.run(statement))
      this.#restore = []
      Promise.all(restoring).then(
        () => this.release(),
        () => this.discard(),
      )
      return
    }
    this.#use.end()
    this.#core.removeListener('error', this.#lose)
    this.#core.release()
  }

  discard(): void {
    this.#use.end()
    // The listener stays, because a late error of a closed connection must not end the process.
    this.#core.destroy()
  }

  readonly #lose = (error: Error): void => {
    this.#lost ??= error
  }
}
