import { EventEmitter, errorMonitor } from 'node:events'
import {
  ambientTransaction,
  ConnectionWatch,
  callbackOf,
  intercept,
  type Method,
  refuseCall,
  sessionGate,
} from '../sql/index.ts'
import { executeArgs, type QueryMethod, sendInTurn } from './commands.ts'
import { Killer, type SessionIdentity } from './killer.ts'
import type { CoreConnectionShape } from './shapes.ts'
import { isOkPacket, SessionStatus } from './statements/session-status.ts'
import { watchPauses } from './statements/stalled-streams.ts'
import { withNames } from './statements/statement-arguments.ts'
import { SENDER } from './statements/statement-sender.ts'
import { commandsOf, sqlOf } from './statements/statement-text.ts'
import { TableEngines } from './statements/table-engines.ts'

/** Two copies of this package share it. The number is the version of its interface. */
const SESSION = Symbol.for('concordat.mysqlSession.1')

const METHODS: readonly QueryMethod[] = ['query', 'execute']
const USE_PLACEHOLDER = /\buse\s*\?\?/i

/** What the sessions of a pool share. */
export interface WatchedPool {
  readonly core: object
  readonly engines: TableEngines
  readonly killer: Killer
}

const pools = new WeakMap<object, WatchedPool>()

/** Watches each connection that a callback pool hands out from now on. */
export function watchPool(core: Partial<EventEmitter>): WatchedPool {
  const known = pools.get(core)
  if (known !== undefined) return known
  const pool: WatchedPool = { core, engines: new TableEngines(), killer: new Killer() }
  pools.set(core, pool)
  // First, because the application's listeners may keep a connection's `query`.
  core.prependListener?.('connection', (connection) => {
    WatchedSession.of(connection, pool).status.mayHoldTableLocks = false
  })
  core.prependListener?.('acquire', (connection) => WatchedSession.of(connection, pool))
  return pool
}

/** A connection of mysql2 for its whole life. Its `watch` decides where a call goes, and its `status` follows those that reach the driver. */
export class WatchedSession {
  readonly pool: WatchedPool
  readonly status: SessionStatus
  readonly watch: ConnectionWatch<CoreConnectionShape>
  /** Whether Concordat has the session, and reports the server's answers to `status`. */
  isHeld = false
  /** Undefined until Concordat has used the session. */
  identity: SessionIdentity | undefined
  readonly #connection: CoreConnectionShape & Record<string, Method>
  readonly #prepared = new WeakSet<object>()
  #sent = 0
  /** Concordat's latest statement. */
  #own: unknown

  private constructor(connection: CoreConnectionShape, pool: WatchedPool) {
    this.#connection = connection as CoreConnectionShape & Record<string, Method>
    this.pool = pool
    const status = new SessionStatus(() => pool.engines.forget())
    this.status = status
    watchPauses(connection, () => Reflect.get(connection, SENDER))
    this.watch = ConnectionWatch.start(connection, pool.core, {
      syntax: status.syntax,
      methods: METHODS,
      follow: (args, send) => this.#follow(this.#withDatabaseName(args), send),
      // Without autocommit, a read begins a transaction too.
      isInTransaction: () => status.isInTransaction ?? (status.hasAutocommit === false || undefined),
      divert: (lendable, method, args) =>
        sendInTurn(sessionGate(lendable, commandsOf, 'guest'), method as QueryMethod, args),
      refuse: (_connection, error, args) => sendInTurn({ run: () => Promise.reject(error) }, 'query', args),
    })
    intercept(connection, 'prepare', (args, send) => send(this.#watchingPrepared(args)))
    for (const method of ['reset', 'changeUser', 'destroy'].filter((each) => each in connection))
      intercept(connection, method, (args, send) => this.#endSession(method, args, send))
    for (const event of ['end', errorMonitor]) connection.on(event, () => this.watch.tracker.end())
  }

  static of(connection: CoreConnectionShape, pool: WatchedPool): WatchedSession {
    if (!(SESSION in connection))
      Object.defineProperty(connection, SESSION, { value: new WatchedSession(connection, pool) })
    return Reflect.get(connection, SESSION) as WatchedSession
  }

  /** Concordat's only call of the driver's methods that send a statement. */
  pass(author: 'concordat' | 'application', method: string, args: readonly unknown[]): unknown {
    if (author === 'concordat') this.#own = args[0]
    const send = (): unknown => this.#connection[method]!(...args)
    return method === 'prepare' ? send() : this.watch.pass(author, method, send)
  }

  /** Formatting every statement would be costly. */
  #withDatabaseName(args: readonly unknown[]): string | undefined {
    const sql = sqlOf(args[0])
    return sql?.includes('??') && USE_PLACEHOLDER.test(sql) ? withNames(this.#connection, args) : sql
  }

  #follow(sql: string | undefined, send: () => unknown): unknown {
    const { status, watch } = this
    const number = ++this.#sent
    if (sql === this.#own && sql?.startsWith('BEGIN NOT ATOMIC ')) status.sentOwnCompound()
    else status.sent(sql ?? '', this.isHeld)
    const command = send()
    if (this.isHeld || status.isInTransaction !== undefined || !(command instanceof EventEmitter)) return command
    return command.on('result', (result: unknown) => {
      if (number !== this.#sent || !isOkPacket(result)) return
      status.answered(result)
      // An implicit commit, for example.
      if (status.isInTransaction === false && watch.tracker.isOpen === true) watch.tracker.end()
    })
  }

  /** A prepared statement calls none of the watched methods, so in a transaction `execute` runs in its place. */
  #watchingPrepared(args: readonly unknown[]): readonly unknown[] {
    const [sql, callback] = [sqlOf(args[0]), callbackOf(args)]
    return callback === undefined ? args : [args[0], this.#afterWatching.bind(this, sql, callback)]
  }

  #afterWatching(sql: string | undefined, callback: Method, error: unknown, statement?: object): void {
    if (statement !== undefined && !this.#prepared.has(statement)) this.#watchPrepared(statement, sql)
    callback(error, statement)
  }

  #watchPrepared(statement: object, sql: string | undefined): void {
    this.#prepared.add(statement)
    intercept(statement, 'execute', (args, send) =>
      this.isHeld || ambientTransaction() !== undefined
        ? this.#connection.execute!(...executeArgs(sql, args))
        : this.#follow(sql, send),
    )
  }

  /** These methods roll back. After `reset` or `changeUser`, the further statements of a branch would commit by themselves. */
  #endSession(method: string, args: readonly unknown[], send: () => unknown): unknown {
    const { branch, tracker } = this.watch
    if (branch !== undefined && method !== 'destroy')
      return refuseCall({ lendable: branch }, 'connection', method, args)
    const { database } = (args[0] ?? {}) as { readonly database?: string }
    if (database !== undefined) this.status.useStatement = `USE \`${String(database).replaceAll('`', '``')}\``
    this.#sent += 1
    tracker.end()
    if (method === 'reset') this.status.reset()
    else this.status.forget()
    return send()
  }
}
