import { refuse } from '../../sql/index.ts'

/** The key under which a wrapped pool has its `PrismaWatch`. Two copies of this package share it. */
export const PRISMA_WATCH = Symbol.for('concordat.prismaWatch.1')

/**
 * A string in the listener that `@prisma/adapter-pg` adds to a pool when it connects. The adapter gives the pool nothing else that
 * identifies it. Unlike a name, the string survives minifiers, and no listener of the application has it.
 */
const SIGNATURE = 'Error from idle pool client'

/**
 * Keeps a Prisma client without `protectPrisma()` from connecting to a wrapped pool. Such a client sends a batch in the async context of
 * any concurrent caller, so the pool could not tell whose statements they are.
 */
export class PrismaWatch {
  readonly #resource: string
  #isTrusting = false

  constructor(resource: string) {
    this.#resource = resource
  }

  /** @throws UnsafeCallError */
  checkListener(event: unknown, listener: unknown): void {
    if (event !== 'error' || this.#isTrusting || !String(listener).includes(SIGNATURE)) return
    throw refuse(
      `A Prisma client uses the pool of "${this.#resource}" without protection, so $transaction([…]) and findUnique() can run in ` +
        "another request's transaction. Pass the client to protectPrisma() of concordat/prisma before it connects.",
    )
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
}

/**
 * Prisma 8 sends this on each connection that it takes, in or outside of a transaction. It may stay in the session, because `pg` can parse
 * dates in no other style. As any other setting, it would cost a new connection for each transaction.
 */
export function setsIsoDates(text: string | undefined, values: unknown): boolean {
  return text === 'SELECT set_config($1, $2, false)' && String(values) === 'DateStyle,ISO'
}
