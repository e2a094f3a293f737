import { systemClock, waitAtMost } from '../../../base/index.ts'
import { detached } from '../context/context.ts'
import { RunningStatements } from './running-statements.ts'
import type { TransactionTracker } from './transaction-tracker.ts'

/** Limits how long tasks delay the pool's other users: a task may wait for a lock whose holder needs the pool. */
const HOLD_MS_MAX = 2_000

/** Sends a statement without parameters. */
export type RunStatement = (sql: string) => Promise<readonly Readonly<Record<string, unknown>>[]>

/** @returns a promise if the pool's other users must wait for it */
export type PoolTask = () => Promise<unknown> | undefined

/** What differs between the drivers. */
export interface WatchedDriver {
  /** Runs `work` in a session of the pool. It must request the session before it returns. */
  readonly inSession: <T>(work: (run: RunStatement) => Promise<T>) => Promise<T>
  readonly autocommit: <T>(send: (client: object) => Promise<T>) => Promise<T>
  /** Starts to report transactions and changes of the encoding to `watch`. */
  readonly observe: (watch: PoolWatch) => void
}

const watches = new WeakMap<object, PoolWatch>()

/**
 * What sagas, outbox and inbox need to know about the application's own use of a pool. It observes nothing until
 * `start`.
 */
export class PoolWatch {
  /** The transactions that ORMs and the application have begun themselves, and not ended. */
  readonly open = new Set<TransactionTracker>()
  /** For recovery with a deciding database. Does not need `start`. */
  readonly statements = new RunningStatements()
  /** Whether a PostgreSQL session has reported a `client_encoding` other than UTF-8. */
  sawOtherEncoding = false
  readonly #driver: WatchedDriver
  readonly #tasks: PoolTask[] = []
  #isStarted = false
  #isStartingTasks = false
  #hold: Promise<unknown> | undefined

  private constructor(driver: WatchedDriver) {
    this.#driver = driver
  }

  /** A pool has one watch, however many resources use it. */
  static ofPool(pool: object, driver: WatchedDriver): PoolWatch {
    return watches.getOrInsertComputed(pool, () => new PoolWatch(driver))
  }

  /** Also finds the watch of a pool. Undefined for a resource that was not made of an application's pool. */
  static of(resource: object): PoolWatch | undefined {
    return watches.get(resource)
  }

  /** Lets `PoolWatch.of` find this watch. */
  attach(resource: object): void {
    watches.set(resource, this)
  }

  start(): void {
    if (!this.#isStarted) this.#driver.observe(this)
    this.#isStarted = true
  }

  /** Runs `work` in a session that is in no transaction. Does not involve a coordinator. */
  inSession<T>(work: (run: RunStatement) => Promise<T>): Promise<T> {
    return detached(() => this.#driver.inSession(work))
  }

  /** Lets `send` pass one statement to the driver's own client, in a session without abandoned work. */
  get autocommit(): WatchedDriver['autocommit'] {
    return this.#driver.autocommit
  }

  /**
   * Calls `task` once, just before the next request for a connection. A session that it requests is first in the pool's
   * queue, so it never waits for a transaction that needs its result. A program that never uses the pool opens no
   * connection.
   */
  beforeNextUse(task: PoolTask): void {
    this.#tasks.push(task)
  }

  /** Call it before each request for a connection. @returns what the request must wait for; it never rejects */
  beforeUse(): Promise<unknown> | undefined {
    if (this.#isStartingTasks) return undefined
    if (this.#tasks.length > 0) this.#startTasks()
    return this.#hold
  }

  #startTasks(): void {
    this.#isStartingTasks = true
    const holding = this.#tasks.splice(0).flatMap((task) => detached(task) ?? [])
    this.#isStartingTasks = false
    if (holding.length === 0) return
    const hold = waitAtMost(systemClock, HOLD_MS_MAX, Promise.allSettled([this.#hold, ...holding])).then(() => {
      if (this.#hold === hold) this.#hold = undefined
    })
    this.#hold = hold
  }
}

/** Makes `method`, with which the pool hands out connections, call `watch.beforeUse` first. */
export function announceUse(pool: object, method: string, watch: PoolWatch): void {
  const take = Reflect.get(pool, method) as (...args: unknown[]) => unknown
  const announcing = function (this: unknown, ...args: unknown[]): unknown {
    const hold = watch.beforeUse()
    if (hold === undefined) return take.apply(this, args)
    const taken = hold.then(() => take.apply(this, args))
    const callback = args.at(-1)
    if (typeof callback !== 'function') return taken
    taken.catch((error: unknown) => callback(error))
    return undefined
  }
  Object.defineProperty(pool, method, { value: announcing, writable: true, configurable: true })
}
