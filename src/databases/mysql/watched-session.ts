import { type EventEmitter, errorMonitor } from 'node:events'
import {
  type Address,
  addParticipant,
  admitCall,
  ConnectionWatch,
  inCallersTransaction,
  intercept,
  type Method,
  MYSQL_SYNTAX,
  needsAdmission,
  refuseCall,
  watchCopies,
  watchPoolClass,
  watchStall,
} from '../sql/index.ts'
import { MysqlCatalog } from './catalog.ts'
import { type Command, sampleConnection, watchCommands } from './internals.ts'
import { Killer, type SessionIdentity } from './killer.ts'
import type { ConnectionConfig, CoreConnectionShape } from './shapes.ts'
import { isOkPacket, SessionStatus } from './statements/session-status.ts'
import { withNames } from './statements/statement-arguments.ts'
import { SENDER, type StatementSender } from './statements/statement-sender.ts'
import { sqlOf } from './statements/statement-text.ts'

/** Two copies of this package share it. The number is the version of its interface. */
const SESSION = Symbol.for('concordat.mysqlSession.1')

const USE_PLACEHOLDER = /\buse\s*\?\?/i

/** What the sessions of a pool share. */
export interface WatchedPool {
  readonly core: object
  readonly catalog: MysqlCatalog
  readonly killer: Killer
}

const pools = new WeakMap<object, WatchedPool>()

/** Watches each connection that a callback pool hands out from now on. */
export function watchPool(core: Partial<EventEmitter>): WatchedPool {
  const known = pools.get(core)
  if (known !== undefined) return known
  const pool: WatchedPool = { core, catalog: new MysqlCatalog(), killer: new Killer() }
  pools.set(core, pool)
  // First, because the application's listeners may keep a connection's `query`.
  core.prependListener?.('connection', (connection) => {
    WatchedSession.of(connection, pool).status.mayHoldTableLocks = false
  })
  core.prependListener?.('acquire', (connection) => WatchedSession.of(connection, pool))
  return pool
}

/** From now on, only a branch writes to the database of this callback pool. */
export function addMysqlParticipant(
  core: { readonly config?: { readonly connectionConfig?: object } },
  name: string,
): void {
  addParticipant(addressOf(core.config?.connectionConfig), name)
  const sample = sampleConnection(core)
  if (sample !== undefined) watchCommands(sample, commandAdded)
  watchPoolClass(core, 'getConnection')
  watchCopies(watchMysqlClass)
}

function watchMysqlClass(prototype: object): void {
  if (Object.hasOwn(prototype, 'addCommand') && 'unprepare' in prototype) watchCommands(prototype, commandAdded)
  if (Object.hasOwn(prototype, '_removeIdleTimeoutConnections')) watchPoolClass(prototype, 'getConnection')
}

function addressOf({ host, port, socketPath, database }: ConnectionConfig = {}): Address {
  return { host, port: socketPath ?? port, database }
}

function commandAdded(connection: CoreConnectionShape, command: Command, add: () => unknown): unknown {
  const sql = command.sql ?? command.statement?.query
  const session = Reflect.get(connection, SESSION) as WatchedSession | undefined
  const address = addressOf(connection.config)
  const isOther = needsAdmission(connection, address)
  if (isOther && command.onResult) command.onResult = inCallersTransaction(command.onResult)
  if (sql === undefined) return add()
  const refusal = isOther ? admitCall(connection, address, sql, session?.status.syntax ?? MYSQL_SYNTAX) : undefined
  if (refusal === undefined) {
    session?.follow(command, sql, isOther)
    return add()
  }
  process.nextTick(() => {
    if (command.onResult) command.onResult(refusal)
    else command.emit('error', refusal)
    command.emit('end')
  })
  return command
}

/** A connection of mysql2 for its whole life. Its `status` follows the statements that reach the driver. */
export class WatchedSession {
  readonly pool: WatchedPool
  readonly status: SessionStatus
  readonly watch: ConnectionWatch
  /** Whether Concordat has the session, and reports the server's answers to `status`. */
  isHeld = false
  /** Undefined until Concordat has used the session. */
  identity: SessionIdentity | undefined
  readonly #connection: CoreConnectionShape & Record<string, Method>
  #sent = 0
  /** Concordat's latest statement. */
  #own: unknown
  /** During a call of `query`, its SQL without the values, which may be large. */
  #unformatted: string | undefined

  private constructor(connection: CoreConnectionShape, pool: WatchedPool) {
    this.#connection = connection as CoreConnectionShape & Record<string, Method>
    this.pool = pool
    const status = new SessionStatus(() => pool.catalog.expire())
    this.status = status
    watchPauses(connection)
    this.watch = new ConnectionWatch(connection, pool.core, addressOf(connection.config), status.syntax)
    watchCommands(connection, commandAdded)
    intercept(connection, 'query', (args, send) => {
      this.#unformatted = this.#withDatabaseName(args)
      try {
        return send()
      } finally {
        this.#unformatted = undefined
      }
    })
    for (const method of ['reset', 'changeUser', 'destroy'].filter((each) => each in connection))
      intercept(connection, method, (args, send) => this.#endSession(method, args, send))
    for (const event of ['end', errorMonitor]) connection.on(event, () => this.watch.tracker.end())
  }

  /** Call it whenever the pool hands the connection out. */
  static of(connection: CoreConnectionShape, pool: WatchedPool): WatchedSession {
    if (!(SESSION in connection))
      Object.defineProperty(connection, SESSION, { value: new WatchedSession(connection, pool) })
    const session = Reflect.get(connection, SESSION) as WatchedSession
    session.watch.isReturned = false
    return session
  }

  /** Concordat's only call of the driver's methods that send a statement. */
  pass(author: 'concordat' | 'application', method: string, args: readonly unknown[]): unknown {
    if (author === 'concordat') this.#own = args[0]
    return this.watch.pass(() => this.#connection[method]!(...args))
  }

  /** Formatting every statement would be costly. */
  #withDatabaseName(args: readonly unknown[]): string | undefined {
    const sql = sqlOf(args[0])
    return sql?.includes('??') && USE_PLACEHOLDER.test(sql) ? withNames(this.#connection, args) : sql
  }

  /** @param isOther whether the application sends the command itself, outside of branches */
  follow(command: Command, formatted: string, isOther: boolean): void {
    const { status, watch } = this
    const [number, sql] = [++this.#sent, this.#unformatted ?? formatted]
    if (sql === this.#own && sql.startsWith('BEGIN NOT ATOMIC ')) status.sentOwnCompound()
    else status.sent(sql, this.isHeld)
    const end = isOther ? watch.sent(sql) : undefined
    if (end !== undefined) command.once('end', end)
    if (this.isHeld || status.isInTransaction !== undefined) return
    command.on('result', (result: unknown) => {
      if (number !== this.#sent || !isOkPacket(result)) return
      status.answered(result)
      // An implicit commit, for example.
      if (status.isInTransaction === false && watch.tracker.isOpen === true) watch.tracker.end()
    })
  }

  /** These methods roll back. After `reset` or `changeUser`, the further statements of a branch would commit by themselves. */
  #endSession(method: string, args: readonly unknown[], send: () => unknown): unknown {
    const { branch, tracker } = this.watch
    if (branch !== undefined && method !== 'destroy')
      return refuseCall({ lendable: branch }, 'connection', method, args)
    const { database } = (args[0] ?? {}) as { readonly database?: string }
    if (database !== undefined) this.status.database = database
    this.#sent += 1
    tracker.end()
    if (method === 'reset') this.status.reset()
    else this.status.forget()
    return send()
  }
}

/** Watches each pause of a connection in a branch, whether the application or a full stream has caused it. */
function watchPauses(connection: object): void {
  let pauses = 0
  intercept(connection, 'pause', (_args, pause) => {
    const { queue, stream } = (Reflect.get(connection, SENDER) ?? {}) as Partial<StatementSender>
    // mysql2 never sends a statement that it gets while it is idle and paused, not even after `resume`. That would also stop the rollback.
    if (queue?.isBusy === false && stream === undefined) return undefined
    const number = ++pauses
    if (queue !== undefined) watchStall(queue, undefined, () => (pauses === number ? 'application' : 'nothing'))()
    return pause()
  })
  intercept(connection, 'resume', (_args, resume) => {
    pauses += 1
    return resume()
  })
}
