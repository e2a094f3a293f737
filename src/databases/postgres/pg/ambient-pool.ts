import type { Resource } from '../../sql/index.ts'
import {
  ambientTransaction,
  borrow,
  callbackOf,
  calling,
  facade,
  inContext,
  type Lender,
  lending,
  type Method,
  runBorrowed,
} from '../../sql/index.ts'
import { answered, clientMembers, commandsOf, pgCall } from './guarded-client.ts'
import type { PgClientShape } from './shapes.ts'

/**
 * A pg pool whose `query` and `connect` work in the transaction around the call. Outside of one it is the pool itself.
 *
 * @param resource the same pool's
 */
export function ambientPgPool<Pool extends object>(pool: Pool, resource: Resource<unknown>): Pool {
  const lender: Lender<PgClientShape> = {
    resource,
    send: (client, sql) => answered(client, sql),
    commandsOf,
    answer: (command) => ({ command, rowCount: null, oid: null, rows: [], fields: [] }),
  }
  const lend = lending<PgClientShape, PgClientShape>((loan) => {
    const release = (error?: unknown): void => loan.release(Boolean(error))
    return facade(
      loan.lease.lendable.client,
      clientMembers(() => loan.lease, release),
    )
  })
  const plain = pool as Record<'query' | 'connect', Method>
  const query = (...args: unknown[]): unknown => {
    const tx = ambientTransaction()
    if (tx === undefined) return plain.query(...inContext(args))
    return calling(callbackOf(args), () => runBorrowed(tx, lender, pgCall(args[0], args[1])))
  }
  const connect = (...args: unknown[]): unknown => {
    const tx = ambientTransaction()
    if (tx === undefined) return plain.connect(...inContext(args))
    let done: Method | undefined
    const take = async (): Promise<PgClientShape> => {
      const lease = await borrow(tx, lender)
      const client = lend(lease)
      // Unlike the client, this function belongs to one borrower.
      done = (error) => lease.isReleased || client.release(error)
      return client
    }
    return calling(callbackOf(args), take, (client) => [client, done])
  }
  return facade(pool, { query, connect })
}
