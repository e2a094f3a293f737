import type { Resource } from '../../sql/index.ts'
import {
  ambientMethods,
  borrow,
  callbackOf,
  facade,
  type Lender,
  lending,
  type Method,
  runBorrowed,
  withCallback,
} from '../../sql/index.ts'
import { clientView, commandsOf, pgCall, pgQuery } from './guarded-client.ts'
import { PRISMA_WATCH, PrismaWatch } from './prisma-watch.ts'
import type { PgClientShape } from './shapes.ts'

/**
 * A pg pool whose `query` and `connect` work in the transaction around the call. Outside of one it is the pool itself.
 *
 * @param resource the resource of the same pool
 */
export function ambientPgPool<Pool extends object>(pool: Pool, resource: Resource<unknown>): Pool {
  const lender: Lender<PgClientShape> = {
    resource,
    send: (client, sql) => pgQuery(client, sql),
    commandsOf,
    answer: (command) => ({ command, rowCount: null, oid: null, rows: [], fields: [] }),
  }
  const lend = lending<PgClientShape, PgClientShape>((loan) =>
    clientView(() => loan.lease, { release: (error?: unknown) => loan.release(Boolean(error)) }),
  )
  const prisma = new PrismaWatch(resource.name)
  const methods = ambientMethods(pool, {
    query: (tx, args) => withCallback(callbackOf(args), () => runBorrowed(tx, lender, pgCall(args[0], args[1]))),
    connect(tx, args) {
      let done: Method | undefined
      const take = async (): Promise<PgClientShape> => {
        const lease = await borrow(tx, lender)
        const client = lend(lease)
        // Unlike the client, this function belongs to one borrower.
        done = (error) => lease.isReleased || client.release(error)
        return client
      }
      return withCallback(callbackOf(args), take, (client) => [client, done])
    },
  })
  const on = (event: unknown, listener: unknown): unknown => {
    prisma.checkListener(event, listener)
    return (self as Record<'addListener', Method>).addListener(event, listener)
  }
  const self = facade(pool, { ...methods, ...('addListener' in pool && { on }), [PRISMA_WATCH]: prisma })
  return self
}
