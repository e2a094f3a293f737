import { promisify } from 'node:util'
import { systemClock, waitAtMost } from '../../../base/index.ts'
import { callbackOf } from '../context/callbacks.ts'
import { ambience, detached } from '../context/context.ts'
import { guardTypeOrm } from '../orm-objects/unjoined-typeorm.ts'
import { type Access, type ApplicationSession, autocommit, CALL_MS_MAX, withSession } from '../pooled-session.ts'
import { limitWait } from '../session-request.ts'
import { intercept, type Method } from './proxies.ts'
import { RunningStatements } from './running-statements.ts'

/** Limits how long tasks delay the pool's other users: a task may wait for a lock whose holder needs the pool. */
const HOLD_MS_MAX = 2_000

/** Sends a statement without parameters. */
export type RunStatement = (sql: string) => Promise<readonly Readonly<Record<string, unknown>>[]>

/** @returns a promise if the pool's other users must wait for it */
export type PoolTask = () => Promise<unknown> | undefined

/** What differs between the drivers. */
interface WatchedDriver<Session extends ApplicationSession> {
  readonly access: Access<Session>
  readonly runIn: (session: Session) => RunStatement
  /** Whether a session is usable after this error. */
  readonly keepsSession: (error: unknown) => boolean
}

const watches = new WeakMap<object, PoolWatch>()

/** The application's own use of a wrapped pool, outside of branches. */
export class PoolWatch {
  /** For recovery with a deciding database. */
  readonly statements = new RunningStatements()
  /** Whether a PostgreSQL session has reported a `client_encoding` other than UTF-8. */
  sawOtherEncoding = false
  readonly #driver: WatchedDriver<ApplicationSession>
  readonly #tasks: PoolTask[] = []
  #isStartingTasks = false
  #hold: Promise<unknown> | undefined

  private constructor(driver: WatchedDriver<ApplicationSession>) {
    this.#driver = driver
  }

  /**
   * A pool has one watch, however many resources use it.
   *
   * @param method the one through which the pool's other methods take a connection, if it has one
   */
  static ofPool<Session extends ApplicationSession>(
    resource: object,
    pool: object,
    method: string | undefined,
    driver: WatchedDriver<Session>,
  ): PoolWatch {
    const watch = watches.get(pool) ?? new PoolWatch(driver as unknown as WatchedDriver<ApplicationSession>)
    if (method !== undefined && !watches.has(pool))
      intercept(pool, method, (args, take) => watch.#requested(args, take))
    guardTypeOrm(pool)
    watches.set(pool, watch).set(resource, watch)
    return watch
  }

  /** Also finds the watch of a pool. Undefined for a resource that was not made of an application's pool. */
  static of(resource: object): PoolWatch | undefined {
    return watches.get(resource)
  }

  /** The name under which the pool was first wrapped. */
  get resource(): string {
    return this.#driver.access.resource
  }

  noteEncoding(encoding: string): void {
    this.sawOtherEncoding ||= !/^(?:utf-?8|unicode)$/i.test(encoding)
  }

  /** Runs `work` in a session that is in no transaction. Does not involve a coordinator. */
  inSession<T>(work: (run: RunStatement) => Promise<T>): Promise<T> {
    const { access, runIn } = this.#driver
    return detached(() => withSession(access, CALL_MS_MAX, (session) => work(runIn(session))))
  }

  /** Lets `send` pass one statement to the driver's own client, in a session without abandoned work. */
  readonly autocommit = <T>(send: (client: object) => Promise<T>): Promise<T> =>
    autocommit(this.#driver.access, this.#driver.keepsSession, send)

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

  /** See the function `limitWait`. */
  limitWait(fail: (error: Error) => void, isWaiting?: () => boolean): () => void {
    return limitWait(this.#driver.access, fail, isWaiting)
  }

  /**
   * Makes a request for a connection, after `beforeUse` and with `limitWait`.
   *
   * @param take passes the request to the pool, with a callback
   * @param giveBack gets a connection that arrives after the request has failed
   */
  request(take: (answer: Method) => unknown, callback: Method, giveBack: Method = (late) => late.release()): void {
    let hasFailed = false
    const send = (): void => {
      const served = this.limitWait((error) => {
        hasFailed = true
        callback(error)
      })
      take((error, connection, ...rest) => {
        served()
        if (!hasFailed) callback(error, connection, ...rest)
        else if (!error) giveBack(connection)
      })
    }
    const hold = this.beforeUse()
    if (hold === undefined) send()
    else hold.then(send).catch(callback)
  }

  #requested(args: readonly unknown[], take: (changed?: readonly unknown[]) => unknown): unknown {
    if (ambience() === undefined && this.beforeUse() === undefined) return take()
    const request = (callback: Method): void => this.request((answer) => take([answer]), callback)
    const callback = callbackOf(args)
    return callback === undefined ? promisify(request)() : request(callback)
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
