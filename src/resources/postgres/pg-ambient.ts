import { type BorrowedConnection, borrow, type Lender, runBorrowed } from '../ambient/borrowed-connection.ts'
import { ambientTransaction } from '../ambient/context.ts'
import { calling, facade, inContext, type Method } from '../ambient/facade.ts'
import type { Resource } from '../resource.ts'
import { answered, commandsOf, isSubmittable, textOf } from './pg-session.ts'
import type { PgClientShape, PgResultShape, PgSubmittableShape } from './pg-shapes.ts'

const NOTHING = { command: '', rowCount: null, oid: 0, rows: [], fields: [] }

/**
 * A pg pool whose `query` and `connect` work in the transaction around the call. Outside of one it is the pool itself.
 *
 * @param resource the same pool's
 */
export function ambientPgPool<Pool extends object>(pool: Pool, resource: Resource<unknown>): Pool {
  const lender: Lender<PgClientShape> = {
    resource,
    send: (client, sql) => answered(client, [sql]),
    commandsOf: (result) => commandsOf(result as PgResultShape),
    nothing: NOTHING,
  }
  const plain = pool as Record<'query' | 'connect', Method>
  const query = (...args: unknown[]): unknown => {
    const tx = ambientTransaction()
    if (tx === undefined) return plain.query(...inContext(args))
    return calling(args, (...rest) => runBorrowed(tx, lender, textOf(rest[0]), (client) => answered(client, rest)))
  }
  const connect = (...args: unknown[]): unknown => {
    const tx = ambientTransaction()
    if (tx === undefined) return plain.connect(...inContext(args))
    const lend = async (): Promise<PgClientShape> => lentClient(await borrow(tx, lender))
    return calling(args, lend, (client) => [client, (client as PgClientShape).release])
  }
  return facade(pool, { query, connect })
}

/** The branch's client as a pool would hand it out. */
function lentClient(lease: BorrowedConnection<PgClientShape>): PgClientShape {
  const session = lease.session as PgClientShape
  const query = (...args: unknown[]): unknown => {
    const [config] = args
    if (isSubmittable(config)) return submit(config, args)
    return calling(args, (...rest) => lease.run(textOf(config), (client) => answered(client, rest)))
  }
  const submit = (config: PgSubmittableShape, args: unknown[]): unknown => {
    try {
      lease.assertFree()
    } catch (error) {
      process.nextTick(() => config.handleError(error, session.connection))
      return config
    }
    return session.query(...args)
  }
  return facade(session, { query, release: () => lease.release() })
}
