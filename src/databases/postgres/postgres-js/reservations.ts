import { isStaleError, onConnectionClosed } from './internals.ts'
import { findOpenConnections } from './rejected-reserve.ts'
import { isVersion3, type JsReservedShape, type JsSqlShape } from './shapes.ts'

interface Waiter {
  readonly resolve: (session: JsReservedShape) => void
  readonly reject: (error: Error) => void
  /** How many stale errors of earlier sessions were skipped for this waiter. */
  spared: number
}

/**
 * Takes sessions out of a postgres.js pool.
 *
 * Version 3 loses a `reserve()` that is waiting when a connection closes (porsager/postgres issue 1195): it never
 * resolves. So a waiter is not tied to one `reserve()`. Another call is made whenever a connection closes, the oldest
 * waiter gets the next session, and a surplus session is released.
 *
 * After `end()`, its `reserve()` opens a connection that nothing closes, so the process would never exit.
 */
export class JsReservations {
  static readonly #made = new WeakMap<JsSqlShape, JsReservations>()
  readonly #sql: JsSqlShape
  /** The original method. The application's is watched (raw-pool.ts), and these calls must not count as raw uses. */
  readonly #reserve: () => Promise<JsReservedShape>
  readonly #waiters = new Set<Waiter>()
  #isEnding = false

  private constructor(sql: JsSqlShape) {
    this.#sql = sql
    this.#reserve = sql.reserve.bind(sql)
    if (!isVersion3(sql)) return
    findOpenConnections(sql)
    // The driver reassigns the closed connection after this call, and loses the reservation then.
    onConnectionClosed(sql, () => queueMicrotask(() => this.#askAgain()))
    const { end } = sql
    sql.end = (...args) => {
      this.#isEnding = true
      return end.apply(sql, args)
    }
  }

  /** One instance per pool, however many participants use it. */
  static of(sql: JsSqlShape): JsReservations {
    const made = JsReservations.#made.get(sql) ?? new JsReservations(sql)
    JsReservations.#made.set(sql, made)
    return made
  }

  take(): Promise<JsReservedShape> {
    if (!isVersion3(this.#sql)) return this.#reserve()
    if (this.#isEnding) return Promise.reject(ended())
    return new Promise((resolve, reject) => {
      this.#waiters.add({ resolve, reject, spared: 0 })
      void this.#ask()
    })
  }

  /** If `sql.end()` waits for a session, version 3 closes it only after its next answer. */
  release(session: JsReservedShape): void {
    if (!this.#isEnding) return session.release()
    session.unsafe(';').catch(() => {})
    // After the driver has taken the query, and before its answer.
    queueMicrotask(() => session.release())
  }

  async #ask(): Promise<void> {
    try {
      const session = await this.#reserve()
      const waiter = this.#next()
      if (waiter === undefined) this.release(session)
      else waiter.resolve(session)
    } catch (error) {
      if (this.#maySkip(error)) this.#askAgain()
      else this.#next()?.reject(error as Error)
    }
  }

  /** Each connection of the pool may have kept one such error. Any further ones come from the current server. */
  #maySkip(error: unknown): boolean {
    const [oldest] = this.#waiters
    return oldest !== undefined && isStaleError(error) && oldest.spared++ < this.#sql.options.max
  }

  #askAgain(): void {
    if (this.#isEnding)
      for (let waiter = this.#next(); waiter !== undefined; waiter = this.#next()) waiter.reject(ended())
    if (this.#waiters.size > 0) void this.#ask()
  }

  #next(): Waiter | undefined {
    const [oldest] = this.#waiters
    if (oldest !== undefined) this.#waiters.delete(oldest)
    return oldest
  }
}

function ended(): Error {
  return new Error('CONNECTION_ENDED: the pool has been ended')
}
