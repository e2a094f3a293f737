import { sqlStateOf } from '../errors.ts'
import { isVersion3, type JsReservedShape, type JsSqlShape } from './shapes.ts'

/** With these a server ends sessions that exist: by a command, a crash, or a time limit. It refuses new ones with others. */
const ENDED_SESSION = new Set(['57P01', '57P02', '57P05', '25P03', '25P04'])

interface Waiter {
  readonly resolve: (session: JsReservedShape) => void
  readonly reject: (error: Error) => void
  /** Errors of sessions before its own that it was spared. */
  spared: number
}

/**
 * Takes sessions out of a postgres.js pool.
 *
 * Version 3 forgets a `reserve()` that waits in the moment in which a connection closes (porsager/postgres issue
 * 1195): it is never answered. So a waiting caller is not tied to one `reserve()`: another one is made after each
 * connection that closes, the oldest waiter gets the next session, and one without a waiting caller goes back.
 *
 * It also keeps the error with which a server ended a session, and rejects a later `reserve()` with it, once.
 */
export class JsReservations {
  static readonly #made = new WeakMap<JsSqlShape, JsReservations>()
  readonly #sql: JsSqlShape
  /** The driver's own: the application's is watched (js-raw.ts), and these are none of its calls. */
  readonly #reserve: () => Promise<JsReservedShape>
  readonly #waiters = new Set<Waiter>()

  private constructor(sql: JsSqlShape) {
    this.#sql = sql
    this.#reserve = sql.reserve.bind(sql)
    if (!isVersion3(sql)) return
    const { onclose } = sql.options
    sql.options.onclose = (...args) => {
      onclose?.(...args)
      // The driver passes the closed connection on after this call, and forgets then.
      queueMicrotask(() => this.#askAgain())
    }
  }

  /** Those of a pool: there is one of them, however many participants use it. */
  static of(sql: JsSqlShape): JsReservations {
    const made = JsReservations.#made.get(sql) ?? new JsReservations(sql)
    JsReservations.#made.set(sql, made)
    return made
  }

  take(): Promise<JsReservedShape> {
    if (!isVersion3(this.#sql)) return this.#reserve()
    return new Promise((resolve, reject) => {
      this.#waiters.add({ resolve, reject, spared: 0 })
      void this.#ask()
    })
  }

  async #ask(): Promise<void> {
    try {
      const session = await this.#reserve()
      const waiter = this.#next()
      if (waiter === undefined) session.release()
      else waiter.resolve(session)
    } catch (error) {
      if (this.#isAnothers(error)) this.#askAgain()
      else this.#next()?.reject(error as Error)
    }
  }

  /** Each connection of the pool may have kept one such error. More come from the server that answers there now. */
  #isAnothers(error: unknown): boolean {
    const [oldest] = this.#waiters
    return oldest !== undefined && ENDED_SESSION.has(sqlStateOf(error) ?? '') && oldest.spared++ < this.#sql.options.max
  }

  #askAgain(): void {
    if (this.#waiters.size > 0) void this.#ask()
  }

  #next(): Waiter | undefined {
    const [oldest] = this.#waiters
    if (oldest !== undefined) this.#waiters.delete(oldest)
    return oldest
  }
}
