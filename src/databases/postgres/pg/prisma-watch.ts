import type { EventEmitter } from 'node:events'
import { type AmbientTransaction, refuse, warnOnce } from '../../sql/index.ts'

/** The key under which a wrapped pool has its `PrismaWatch`. Two copies of this package share it. */
export const PRISMA_WATCH = Symbol.for('concordat.prismaWatch.1')

/** A string in the listener that `@prisma/adapter-pg` adds to a pool when it connects. Unlike a name, it survives minifiers. */
const SIGNATURE = 'Error from idle pool client'

/**
 * Notices Prisma clients that use a wrapped pool without `protectPrisma()`. Such a client sends a batch in the async context of any
 * concurrent caller, and the pool cannot tell whose statements they are.
 */
export class PrismaWatch {
  readonly #pool: Pick<EventEmitter, 'listeners'>
  readonly #resource: string
  /** The listeners of the unprotected clients that have connected. */
  #unprotected: readonly unknown[] = []
  #isTrusting = false

  constructor(pool: object, resource: string) {
    this.#pool = pool as EventEmitter
    this.#resource = resource
  }

  noteListener(event: unknown, listener: unknown): void {
    if (event !== 'error' || this.#isTrusting || !String(listener).includes(SIGNATURE)) return
    this.#unprotected = [...this.#stillConnected(), listener]
  }

  /** @param connect connects the adapter of a protected client, and adds its listener synchronously */
  trust<T>(connect: () => T): T {
    this.#isTrusting = true
    try {
      return connect()
    } finally {
      this.#isTrusting = false
    }
  }

  /** @returns the error for a use of the pool in `tx`, if that must be refused */
  refusal(tx: AmbientTransaction): Error | undefined {
    if (this.#unprotected.length === 0) return undefined
    this.#unprotected = this.#stillConnected()
    if (this.#unprotected.length === 0) return undefined
    const message =
      `A Prisma client uses the pool of "${this.#resource}" without protection, so $transaction([…]) and findUnique() can run in ` +
      "another request's transaction. Pass the client to protectPrisma() of concordat/prisma before it connects."
    return tx.isStrict === true ? refuse(message, tx) : void warnOnce(message)
  }

  #stillConnected(): readonly unknown[] {
    const listeners: readonly unknown[] = this.#pool.listeners('error')
    return this.#unprotected.filter((listener) => listeners.includes(listener))
  }
}

/**
 * Prisma 8 sends this on each connection that it takes, in or outside of a transaction. It may stay in the session, because `pg` can parse
 * dates in no other style. As any other setting, it would cost a new connection for each transaction.
 */
export function setsIsoDates(text: string | undefined, values: unknown): boolean {
  return text === 'SELECT set_config($1, $2, false)' && String(values) === 'DateStyle,ISO'
}
