import { type Clock, systemClock, withinTime } from '../../base/index.ts'
import type { ApplicationSession, Lendable, SparePool, StatementQueue, Syntax } from '../sql/index.ts'
import {
  assertPool,
  CALL_MS_MAX,
  detached,
  isRetryable,
  mayCancel,
  poolLike,
  releaseAfter,
  takeRelease,
  warnOfAbandonedWork,
} from '../sql/index.ts'
import { sendText } from './commands.ts'
import { Errno, errnoOf, isDenied, isReadOnly } from './errors.ts'
import { guardConnection } from './guarded-connection.ts'
import { destroySocket } from './internals.ts'
import { IDENTIFY_SESSION, type Killer } from './killer.ts'
import {
  overridesFor,
  ownQuery,
  PLAIN_ROLLBACK,
  READ_STATUS,
  type SessionOverrides,
  SHOW_SETTINGS,
} from './own-statements.ts'
import type {
  CoreConnectionShape,
  CorePoolShape,
  PromiseConnectionShape,
  PromisePoolShape,
  Row,
  Run,
} from './shapes.ts'
import type { HiddenRollbacks } from './statements/hidden-rollbacks.ts'
import { okPacketsIn } from './statements/session-status.ts'
import { SENDER, StatementSender } from './statements/statement-sender.ts'
import { type WatchedPool, WatchedSession, watchPool } from './watched-session.ts'

/** One session from a pool. `Client` is what the application uses in a branch. */
export interface MysqlPooledSession<Client> extends ApplicationSession<Client> {
  /** Identifies the driver's connection, across its uses. */
  readonly connection: object
  /** Whether the pool has the option `multipleStatements`. */
  readonly allowsMultipleStatements: boolean
  /** Changes with the session's SQL mode. */
  readonly syntax: Syntax
  /** See `SessionStatus`. */
  readonly reportedChanges: number
  readonly isInTransaction: boolean | undefined
  /** Defined once the transaction has called a procedure. */
  readonly hiddenRollbacks: HiddenRollbacks | undefined
  /** See `StatementSender`. */
  readonly interruption: Promise<void> | undefined
  /** See `MysqlCatalog.refresh`. */
  refreshSurvey(): Promise<void>
  /** See `StatementSender`. */
  escapesOnAbort(): Promise<boolean>
  /** See `StatementSender`. False unless the session is lost, and also if the server is unreachable. Never rejects. */
  mayHideEscape(): Promise<boolean>
  /** @param read converts the driver's result, instead of taking its rows */
  readonly run: Run & ((sql: string, read: (result: unknown) => unknown) => Promise<unknown>)
  /** Sends this statement before the session returns to its pool, to restore a setting. */
  beforeRelease(statement: string): void
}

/** What Concordat needs of a MySQL driver. */
export interface MysqlDriver<Client> {
  acquire(): Promise<MysqlPooledSession<Client>>
  openSpare?(): Promise<SparePool<MysqlPooledSession<Client>>>
}

const ROLLBACK = /^(?:XA )?ROLLBACK\b/

/** How many sessions one request may close. A listener of the pool could make every new one unusable. */
const DISCARDS_MAX = 100
/** How long the abort of a lost session waits for the catalog. The server may be gone too. */
const CATALOG_MS_MAX = 5_000

/** Adapts a mysql2 pool, with promises or with callbacks. @throws DriverMissingError when it is neither */
export function mysqlDriver<Client>(pool: unknown, clock = systemClock): MysqlDriver<Client> {
  assertPool('mysql', pool)
  const watched = watchPool((isPromisePool(pool) ? pool.pool : pool) as object)
  // The pool's first session shows whether its sessions need another isolation level.
  let isolation: SessionOverrides | undefined
  const setUp = async (session: Mysql2Session<Client>): Promise<void> => {
    await session.clean()
    isolation ??= overridesFor((await session.run(SHOW_SETTINGS)).map(Object.values))
    await session.override(isolation)
  }
  const acquire = async (): Promise<MysqlPooledSession<Client>> => {
    for (let discards = 1; ; discards++) {
      const given = await detached<Promise<PromiseConnectionShape | CoreConnectionShape>>(() =>
        isPromisePool(pool) ? pool.getConnection() : takeCore(pool as CorePoolShape),
      )
      const session = new Mysql2Session<Client>(given, watched, clock)
      if (session.isReady && isolation?.apply.length === 0) return session
      try {
        await withinTime(clock, CALL_MS_MAX, setUp(session), () => new Error('the session did not answer'))
        return session
      } catch (error) {
        session.discard()
        // Without its xid, an abandoned XA transaction ends only with its session.
        if (errnoOf(error) !== Errno.wrongState || discards === DISCARDS_MAX) throw error
      }
    }
  }
  const openSpare = async () => {
    const core = watched.core as { readonly config: object; end(done: () => void): void }
    const spare = poolLike(core, { config: core.config }, 'connection')
    return { ...mysqlDriver<Client>(spare, clock), close: () => new Promise<void>((resolve) => spare.end(resolve)) }
  }
  return { acquire, openSpare }
}

export function isPromisePool(pool: unknown): pool is PromisePoolShape {
  const inner = (pool as PromisePoolShape | undefined)?.pool
  return typeof inner === 'object' && inner !== null
}

function rowsOf(result: unknown): readonly Row[] {
  return Array.isArray(result) ? result : []
}

function takeCore(pool: CorePoolShape): Promise<CoreConnectionShape> {
  return new Promise((resolve, reject) =>
    pool.getConnection((error, connection) => (error ? reject(error) : resolve(connection))),
  )
}

class Mysql2Session<Client> implements MysqlPooledSession<Client> {
  readonly #given: PromiseConnectionShape | CoreConnectionShape
  readonly #core: CoreConnectionShape
  readonly #watched: WatchedSession
  readonly #killer: Killer
  readonly #release: CoreConnectionShape['release']
  readonly #clock: Clock
  /** Concordat's latest statement, until the server has answered it. Empty if its text is unknown. */
  #unanswered: string | undefined
  /** The result of `interrupt`. */
  #interruption: Promise<boolean> | undefined
  #isDiscarded = false
  #lost: Error | undefined
  #sender: StatementSender | undefined
  /** Set after a missing privilege, because only a new session sees a later GRANT, and after a KILL, which may arrive late. */
  #closesAtEnd = false
  #restore: readonly string[] = []

  constructor(given: PromiseConnectionShape | CoreConnectionShape, pool: WatchedPool, clock: Clock) {
    this.#killer = pool.killer
    this.#clock = clock
    this.#given = given
    this.#core = 'connection' in given ? given.connection : given
    this.#core.on('error', this.#lose)
    this.#watched = WatchedSession.of(this.#core, pool)
    this.#watched.isHeld = true
    this.#release = takeRelease(this.#core)
  }

  /** Whether `clean` has nothing to do. */
  get isReady(): boolean {
    const { status, identity } = this.#watched
    return identity !== undefined && status.isClean && status.hasAutocommit === true
  }

  get connection(): object {
    return this.#core
  }

  get syntax(): Syntax {
    return this.#watched.status.syntax
  }

  get reportedChanges(): number {
    return this.#watched.status.reportedChanges
  }

  get isInTransaction(): boolean | undefined {
    return this.#watched.status.isInTransaction
  }

  get hiddenRollbacks(): HiddenRollbacks | undefined {
    return this.#sender?.hiddenRollbacks
  }

  get id(): string | undefined {
    return this.#core.threadId?.toString()
  }

  /** A session of a read-only server counts as lost: the pool opens another one, which finds the new primary. */
  get lost(): Error | undefined {
    const poisonedBy = this.#sender?.queue.work.poisonedBy
    if (isReadOnly(poisonedBy)) this.#lost ??= poisonedBy
    return this.#lost
  }

  get stream(): Promise<void> | undefined {
    return this.#sender?.stream ?? this.interruption
  }

  get interruption(): Promise<void> | undefined {
    return this.#sender?.interruption
  }

  get allowsMultipleStatements(): boolean {
    return this.#core.config?.multipleStatements === true
  }

  lend(queue: StatementQueue): Lendable {
    const watched = this.#watched
    this.#sender ??= new StatementSender({
      queue,
      status: watched.status,
      catalog: watched.pool.catalog,
      run: (sql) => this.#send(sql).then(rowsOf),
      runForPackets: (sql) => this.#send(sql).then(okPacketsIn),
      runAside: (sql) => watched.pool.catalog.sideQueries.run(this.#core, sql, this.#clock),
      pass: (method, args) => watched.pass('application', method, args),
      interrupt: () => this.interrupt(),
    })
    Reflect.set(this.#core, SENDER, this.#sender)
    watched.watch.branch = { client: this.#core, queue, send: sendText }
    return watched.watch.branch
  }

  refreshSurvey(): Promise<void> {
    return this.#watched.pool.catalog.refresh(this.run, this.#watched.status.database)
  }

  async escapesOnAbort(): Promise<boolean> {
    return (await this.#sender?.escapesOnAbort()) === true
  }

  async mayHideEscape(): Promise<boolean> {
    if (this.lost === undefined || this.#sender === undefined) return false
    return withinTime(this.#clock, CATALOG_MS_MAX, this.#sender.mayHideEscape()).catch(() => false)
  }

  guarded(lendable: Lendable): Client {
    const client = guardConnection(lendable as Lendable<CoreConnectionShape>)
    return (this.#given === this.#core ? client : client.promise()) as Client
  }

  readonly run = async <T = readonly Row[]>(sql: string, read = rowsOf as (result: unknown) => T): Promise<T> => {
    if (this.lost !== undefined) throw this.lost
    try {
      const result = await this.#send(sql)
      if (ROLLBACK.test(sql)) await this.#sender?.rolledBack(okPacketsIn(result))
      return read(result)
    } catch (error) {
      if (errnoOf(error) === undefined || isReadOnly(error)) this.#lose(error as Error)
      this.#closesAtEnd ||= isDenied(error)
      // The witness row or the commit row can be a deadlock's victim too.
      if (isRetryable(error)) await this.#sender?.failed([], error)
      throw error
    }
  }

  async sendFirst<T>(send: (client: object) => Promise<T>): Promise<T> {
    this.#unanswered = ''
    const result = await send(this.#core)
    this.#unanswered = undefined
    return result
  }

  /** P10: only a rollback in the same session reports a write to a non-transactional table. */
  interrupt(): Promise<boolean> {
    // A paused connection would not read the statement's end.
    if (this.#sender?.queue.isStopped === true) this.#core.resume()
    this.#closesAtEnd = true
    this.#interruption ??= this.#kill('QUERY').finally(() => (this.#interruption = undefined))
    return this.#interruption
  }

  /** P10: rolls back what an earlier user has abandoned. That comes first, because UNLOCK TABLES and SET autocommit would commit it. */
  async clean(): Promise<void> {
    const { status, watch } = this.#watched
    if (this.#watched.identity === undefined) {
      const [row] = await this.run(IDENTIFY_SESSION)
      this.#watched.identity = this.#killer.identify(this.#core, row)
      status.database = (row?.db ?? undefined) as string | undefined
    }
    if (status.isInTransaction === undefined) await this.run(READ_STATUS)
    if (status.isInTransaction !== false || watch.tracker.isOpen === true) {
      warnOfAbandonedWork()
      watch.tracker.end()
      await this.run(PLAIN_ROLLBACK)
    }
    if (status.mayHoldTableLocks) await this.run('UNLOCK TABLES')
    status.mayHoldTableLocks = false
    if (status.hasAutocommit === true) return
    await this.override({ apply: ['SET SESSION autocommit = 1'], restore: ['SET SESSION autocommit = 0'] })
  }

  /** Applies the overrides until `release`. */
  async override({ apply, restore }: SessionOverrides): Promise<void> {
    this.#restore = [...restore, ...this.#restore]
    for (const statement of apply) await this.run(statement)
  }

  beforeRelease(statement: string): void {
    this.#restore = [statement, ...this.#restore]
  }

  release(): void {
    if (this.#closesAtEnd || this.#isDiscarded) return this.discard()
    if (this.#restore.length > 0) {
      const restoring = this.#restore.map((statement) => this.run(statement))
      this.#restore = []
      return releaseAfter(this, this.#clock, Promise.all(restoring))
    }
    this.#watched.isHeld = false
    this.#watched.watch.release()
    Reflect.set(this.#core, SENDER, undefined)
    this.#core.removeListener('error', this.#lose)
    this.#core.release = this.#release
    this.#core.release()
  }

  discard(): void {
    if (this.#isDiscarded) return
    this.#isDiscarded = true
    const sender = this.#sender
    sender?.closed()
    this.#lose(new Error('the session was closed'))
    const close = (): void => {
      // The listener stays, because a late error of a closed connection must not end the process.
      this.#core.destroy()
      destroySocket(this.#core)
    }
    const isBusy = this.#unanswered !== undefined || sender?.queue.isBusy === true || this.stream !== undefined
    // The session keeps its place in the pool meanwhile, so that the server has no more sessions than the pool.
    if (isBusy && mayCancel(this.#unanswered)) void this.#kill('CONNECTION').then(close)
    else close()
  }

  async #kill(what: 'QUERY' | 'CONNECTION'): Promise<boolean> {
    const { identity } = this.#watched
    return identity !== undefined && (await this.#killer.kill(what, identity, this.#core, this.#clock))
  }

  #send(sql: string): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const answer = (error: unknown, result: unknown): void => {
        if (this.#unanswered === sql) this.#unanswered = undefined
        if (error) return reject(error)
        for (const packet of okPacketsIn(result)) this.#watched.status.answered(packet)
        resolve(result)
      }
      this.#unanswered = sql
      this.#watched.pass('concordat', 'query', [ownQuery(sql), [], answer])
    })
  }

  readonly #lose = (error: Error): void => {
    this.#lost ??= error
  }
}
