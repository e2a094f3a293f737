import type { EventEmitter } from 'node:events'
import { type Clock, withinTime } from '../../base/index.ts'
import { detached } from './context/context.ts'
import { type Access, CALL_MS_MAX, type PooledSession } from './pooled-session.ts'

/** How long a request waits for the pool alone. */
const PATIENCE_MS = 50

/**
 * Serves a request with a new connection if the pool is slow to answer, one request at a time. A session that was kept checked out would
 * not do: once it is lost, the request for the next one queues behind the waiters that fill the pool.
 */
export class SpareSessions<Session extends PooledSession> {
  /** Without any, only the pool is asked. */
  users = 0
  readonly #driver: Access<Session>['driver']
  readonly #clock: Clock
  #turn: Promise<void> = Promise.resolve()

  constructor({ driver, clock }: Access<Session>) {
    this.#driver = driver
    this.#clock = clock
  }

  acquire(): Promise<Session> {
    const pooled = this.#driver.acquire()
    if (this.users === 0 || this.#driver.openSpare === undefined) return pooled
    const { promise, resolve, reject } = Promise.withResolvers<Session>()
    let isWaiting = true
    const offer = (session: Session): void => {
      if (isWaiting) resolve(session)
      else session.release()
      isWaiting = false
    }
    const timer = this.#clock.after(PATIENCE_MS, () => {
      // If the server refuses another connection, the pool may still answer.
      this.#turn = this.#turn.then(() => (isWaiting ? detached(() => this.#lend(offer)) : undefined)).catch(() => {})
    })
    pooled.then(offer).catch(reject)
    return promise.finally(() => {
      isWaiting = false
      this.#clock.cancel(timer)
    })
  }

  /** Resolves when the session has been given back. */
  async #lend(offer: (session: Session) => void): Promise<void> {
    const spare = await this.#driver.openSpare!()
    try {
      const session = await withinTime(this.#clock, CALL_MS_MAX, spare.acquire())
      const { promise, resolve } = Promise.withResolvers<void>()
      const ending = (end: () => void) => () => resolve(end.call(session))
      offer(Object.assign(session, { release: ending(session.release), discard: ending(session.discard) }))
      await promise
    } finally {
      spare.close().catch(() => {})
    }
  }
}

/** A pool of `pg` or mysql2 for a `SparePool`. @param event the one with which the application sets up each new connection */
export function poolLike<Pool extends object>(model: Pool, settings: object, event: string): Pool {
  const { unpooled } = model as { readonly unpooled?: () => Pool }
  const pool = (unpooled?.() ?? Reflect.construct(model.constructor, [settings])) as Pool & EventEmitter
  for (const listener of (model as EventEmitter).listeners(event)) pool.on(event, listener as () => void)
  // Without a listener, a lost idle connection would end the process.
  return pool.on('error', () => {})
}
