import { AsyncLocalStorage } from 'node:async_hooks'
import type { Lendable } from '../branch/statement-gate.ts'
import type { AmbientTransaction } from '../context/ambient-transaction.ts'
import { ambientTransaction } from '../context/context.ts'
import { refuseLateHelper, refuseLateWork } from '../context/late-work.ts'
import { refuse } from '../context/refuse.ts'
import { BranchStatementRefusedError } from '../errors.ts'
import type { Syntax } from '../text/lexer.ts'
import { PoolWatch } from './pool-watch.ts'
import type { Method } from './proxies.ts'
import { checkRawStatement, resourceOfPool } from './raw-pool.ts'
import { intercept, setTracker, TransactionTracker, textOf, trackerOf } from './transaction-tracker.ts'

/** What differs between the drivers. */
export interface WatchedConnections<Connection> {
  readonly syntax: Syntax
  /** The methods that send statements. */
  readonly methods: readonly string[]
  /**
   * If the connection's class is a subclass, passes every statement that is about to enter the driver's own queue to `called`, because
   * `super.query()` passes none of `methods`.
   *
   * @returns whether it does so
   */
  watchSuperCalls?(connection: Connection, called: (args: readonly unknown[], send: () => unknown) => unknown): boolean
  /** Whether the server last reported an open transaction; undefined if the driver does not tell. */
  isInTransaction(connection: Connection): boolean | undefined
  /** Makes the call through the queue of a branch. */
  divert(lendable: Lendable<Connection>, method: string, args: readonly unknown[]): unknown
  /** Sees each call that reaches the driver, and makes it with `send`. */
  follow?(args: readonly unknown[], send: () => unknown): unknown
  /** Answers the call with an error, as the driver would. */
  refuse(connection: Connection, error: Error, args: readonly unknown[]): unknown
}

/** Who wrote the statement that Concordat passes to the driver. */
type Author = 'concordat' | 'application'

/** Two copies of this package share a connection's watch. The number is the version of its interface. */
const WATCH = Symbol.for('concordat.connectionWatch.1')

/** Follows a call through the application's own wrapper, which may delay it. Once it is used, it slows every promise of the process. */
const wrappedCall = new AsyncLocalStorage<{ readonly watch: object; readonly author: Author }>()

/**
 * Sees every call of a driver's own connection. The application gets that from the pool's events and outside of transactions, and may
 * keep it: in a closure, or in an ORM's transaction. P10:
 *
 * 1. While a branch has the connection, its transaction's calls go through its queue, and no other caller can end it.
 * 2. Any other call in a transaction is not a part of it: see `checkRawStatement`.
 * 3. Concordat rolls back what an earlier user left open, before it sends anything: see `mayBeInTransaction`.
 */
export class ConnectionWatch<Connection extends object> {
  readonly tracker: TransactionTracker
  /** The branch that has the connection. */
  branch: Lendable<Connection> | undefined
  readonly #connection: Connection
  readonly #pool: object
  readonly #driver: WatchedConnections<Connection>
  /** Only those with the driver's own method directly behind them. */
  readonly #interceptors: Record<string, Method> = {}
  #isPassing = false

  private constructor(connection: Connection, pool: object, driver: WatchedConnections<Connection>) {
    this.#connection = connection
    this.#pool = pool
    this.#driver = driver
    this.tracker = trackerOf(connection) ?? new TransactionTracker(driver.syntax)
    setTracker(connection, this.tracker)
    const { follow } = driver
    const isSubclass = driver.watchSuperCalls?.(connection, (args, send) => this.#queued(args, send)) === true
    for (const method of driver.methods) {
      const isOverridden = isSubclass || definitionsOf(connection, method) > 1
      const interceptor = intercept(connection, method, (args, send) =>
        this.#called(method, args, follow ? (changed = args) => follow(changed, () => send(changed)) : send),
      )
      if (!isOverridden) this.#interceptors[method] = interceptor
    }
  }

  /** Watches the connection from now on. */
  static start<C extends object>(connection: C, pool: object, driver: WatchedConnections<C>): ConnectionWatch<C> {
    if (!(WATCH in connection))
      Object.defineProperty(connection, WATCH, { value: new ConnectionWatch(connection, pool, driver) })
    return ConnectionWatch.of(connection)!
  }

  static of<C extends object>(connection: C): ConnectionWatch<C> | undefined {
    return (connection as { [WATCH]?: ConnectionWatch<C> })[WATCH]
  }

  /** False only with evidence. The server's report lags behind the statements that are still in flight. */
  get mayBeInTransaction(): boolean {
    const { isOpen, mayBeInterrupted } = this.tracker
    return isOpen === true || mayBeInterrupted || (this.#driver.isInTransaction(this.#connection) ?? isOpen !== false)
  }

  /** Runs `send`, which calls the connection's `method` for Concordat. */
  pass<T>(author: Author, method: string, send: () => T): T {
    if ((this.#connection as Record<string, unknown>)[method] !== this.#interceptors[method])
      return wrappedCall.run({ watch: this, author }, send)
    this.#isPassing = true
    try {
      return send()
    } finally {
      this.#isPassing = false
    }
  }

  #called(method: string, args: readonly unknown[], send: (changed?: readonly unknown[]) => unknown): unknown {
    if (this.#isPassing) return send()
    const wrapped = wrappedCall.getStore()
    if (wrapped?.watch === this && wrapped.author === 'concordat') return send()
    const tx = wrapped?.watch === this ? undefined : ambientTransaction()
    const { branch } = this
    if (tx !== undefined && branch?.queue.gid.includes(tx.txid)) return this.#driver.divert(branch, method, args)
    const text = textOf(args[0])
    const refusal = this.#refusal(tx, text)
    if (refusal !== undefined) return this.#driver.refuse(this.#connection, refusal, args)
    if (branch !== undefined) return send()
    this.tracker.note(text)
    const statements = PoolWatch.of(this.#pool)?.statements
    return statements === undefined ? send() : statements.follow(args, send)
  }

  /** A statement may have passed `#called` already, so this changes no state. */
  #queued(args: readonly unknown[], send: () => unknown): unknown {
    if (wrappedCall.getStore()?.watch === this) return send()
    const tx = ambientTransaction()
    const { branch } = this
    if (tx !== undefined && branch?.queue.gid.includes(tx.txid)) return this.#driver.divert(branch, 'query', args)
    const refusal = this.#refusal(tx, textOf(args[0]))
    return refusal === undefined ? send() : this.#driver.refuse(this.#connection, refusal, args)
  }

  /** Why a statement that is not the branch's own must not be sent. */
  #refusal(tx: AmbientTransaction | undefined, text: string | undefined): Error | undefined {
    const late = refuseLateHelper(tx, this.#connection)
    if (late !== undefined) return late
    if (this.branch !== undefined) return checkLent(this.branch, tx, text)
    const resource = resourceOfPool(this.#pool)
    const isInTransaction = this.#driver.isInTransaction(this.#connection)
    return resource === undefined ? undefined : checkRawStatement(resource, this.tracker, text, isInTransaction)
  }
}

function definitionsOf(object: object | null, method: string): number {
  return object === null
    ? 0
    : Number(Object.hasOwn(object, method)) + definitionsOf(Object.getPrototypeOf(object), method)
}

/** A call of a listener, of a wrapper, or of code that has released the connection. */
function checkLent(
  { queue }: Lendable,
  tx: AmbientTransaction | undefined,
  text: string | undefined,
): Error | undefined {
  if (tx?.transaction !== undefined)
    return refuse(
      `this connection to "${queue.resource}" belongs to another transaction; take a new one from the pool`,
      tx,
    )
  const keyword = text === undefined ? undefined : queue.work.factsOf(text).ending
  if (keyword !== undefined) return new BranchStatementRefusedError(keyword)
  return refuseLateWork(tx, `a connection to "${queue.resource}" was used`)
}
