import { type BorrowedConnection, borrow, LENDABLE, type Lender, runBorrowed } from '../ambient/borrowed-connection.ts'
import { ambientTransaction } from '../ambient/context.ts'
import { callbackOf, calling, facade, inContext, type Method, type Own } from '../ambient/facade.ts'
import { BranchStatementRefusedError } from '../errors.ts'
import type { Resource } from '../resource.ts'
import { isPromisePool } from './driver.ts'
import { commandsOf, textOf } from './session.ts'
import type { CoreConnectionShape, PromiseConnectionShape } from './shapes.ts'

/** The result of mysql2: rows, and their columns. */
type MysqlResult = readonly [result: unknown, fields: unknown]

const NOTHING: MysqlResult = [{ affectedRows: 0, insertId: 0, warningStatus: 0 }, undefined]

/** A branch's session: mysql2's connection, of the same kind as the pool's. */
type Session = PromiseConnectionShape | CoreConnectionShape

type Lease = BorrowedConnection<CoreConnectionShape>

type QueryMethod = 'query' | 'execute'

/**
 * A mysql2 pool whose `query`, `execute` and `getConnection` work in the surrounding transaction. Outside of one it
 * behaves like the pool itself.
 * @param resource the resource of the same pool
 */
export function ambientMysqlPool<Pool extends object>(pool: Pool, resource: Resource<unknown>): Pool {
  const lender: Lender<CoreConnectionShape> = {
    resource,
    send: (core, sql) => answered(core, 'query', [sql]),
    commandsOf: (_result, text) => commandsOf(text),
    nothing: NOTHING,
  }
  return isPromisePool(pool) ? promisePool(pool as Pool & typeof pool, lender) : corePool(pool, lender)
}

function promisePool<Pool extends { readonly pool: unknown }>(pool: Pool, lender: Lender<CoreConnectionShape>): Pool {
  const plain = pool as unknown as Record<QueryMethod | 'getConnection', Method>
  const statement =
    (method: QueryMethod) =>
    (...args: unknown[]): unknown => {
      const tx = ambientTransaction()
      if (tx === undefined) return plain[method](...args)
      return runBorrowed(tx, lender, textOf(args[0]), (core) => answered(core, method, args))
    }
  const getConnection = async (): Promise<unknown> => {
    const tx = ambientTransaction()
    return tx === undefined ? plain.getConnection() : promiseConnection(await borrow(tx, lender))
  }
  const inner = corePool(pool.pool as object, lender)
  return facade(pool, { query: statement('query'), execute: statement('execute'), getConnection, pool: inner })
}

function corePool<Pool extends object>(pool: Pool, lender: Lender<CoreConnectionShape>): Pool {
  const plain = pool as unknown as Record<QueryMethod | 'getConnection' | 'releaseConnection' | 'promise', Method>
  const statement =
    (method: QueryMethod) =>
    (...args: unknown[]): unknown => {
      const tx = ambientTransaction()
      if (tx === undefined) return plain[method](...inContext(args))
      if (callbackOf(args) === undefined) throw new BranchStatementRefusedError('a stream through the pool')
      const run = (...rest: unknown[]): Promise<unknown> =>
        runBorrowed(tx, lender, textOf(rest[0]), (core) => answered(core, method, rest))
      return calling(args, run, spread)
    }
  const getConnection = (...args: unknown[]): unknown => {
    const tx = ambientTransaction()
    if (tx === undefined) return plain.getConnection(...inContext(args))
    return calling(args, async () => coreConnection(await borrow(tx, lender)))
  }
  const promise = (...args: unknown[]): unknown => promisePool(plain.promise(...args) as { pool: unknown }, lender)
  // The pool would list a branch's connection as free, and give it to another caller.
  const releaseConnection = (connection: CoreConnectionShape & { readonly [LENDABLE]?: unknown }): unknown =>
    connection[LENDABLE] === undefined ? plain.releaseConnection(connection) : connection.release()
  const [query, execute] = [statement('query'), statement('execute')]
  return facade(pool, { query, execute, getConnection, releaseConnection, promise })
}

/** The branch's connection, as a promise pool would return it. */
function promiseConnection(lease: Lease): object {
  return facade(promiseOf(lease.session as Session), promises(coreConnection(lease), lease))
}

/** The branch's connection, as a callback pool would return it. */
function coreConnection(lease: Lease): object {
  const core = coreOf(lease.session as Session)
  const statement =
    (method: QueryMethod) =>
    (...args: unknown[]): unknown => {
      if (callbackOf(args) === undefined) {
        // A stream can't wait.
        lease.assertFree()
        return (core as unknown as Record<QueryMethod, Method>)[method](...args)
      }
      const run = (...rest: unknown[]): Promise<unknown> =>
        lease.run(textOf(rest[0]), (client) => answered(client, method, rest))
      return calling(args, run, spread)
    }
  const ending =
    (work: () => Promise<unknown>) =>
    (...args: unknown[]): void => {
      const result = calling(args, work, () => [])
      // Without a callback no caller waits for the result. The next statement, or the transaction's end, reports the
      // error.
      if (callbackOf(args) === undefined) (result as Promise<unknown>).catch(() => {})
    }
  const connection: object = facade(core, {
    query: statement('query'),
    execute: statement('execute'),
    beginTransaction: ending(() => lease.begin()),
    commit: ending(() => lease.commit()),
    rollback: ending(() => lease.rollback()),
    ...releasing(lease),
    promise: () => facade(core.promise(), promises(connection, lease)),
  })
  return connection
}

/** The promise methods of a lent connection. @param core the same connection with callbacks */
function promises(core: object, lease: Lease): Own {
  const statement =
    (method: QueryMethod) =>
    (...args: unknown[]): unknown =>
      lease.run(textOf(args[0]), (client) => answered(client, method, args))
  return {
    query: statement('query'),
    execute: statement('execute'),
    beginTransaction: () => lease.begin(),
    commit: () => lease.commit(),
    rollback: () => lease.rollback(),
    ...releasing(lease),
    connection: core,
  }
}

/**
 * An ORM may close a connection after an error. Here that only returns it, because the branch knows the error itself.
 */
function releasing(lease: Lease): Own {
  const release = (): void => lease.release()
  return { release, destroy: release, [Symbol.dispose]: release, [Symbol.asyncDispose]: release }
}

function answered(connection: object, method: QueryMethod, args: readonly unknown[]): Promise<MysqlResult> {
  return new Promise((resolve, reject) =>
    (connection as Record<QueryMethod, Method>)[method](...args, (error: unknown, result: unknown, fields: unknown) =>
      error ? reject(error) : resolve([result, fields]),
    ),
  )
}

function spread(answer: unknown): MysqlResult {
  return answer as MysqlResult
}

function coreOf(session: Session): CoreConnectionShape {
  return 'connection' in session ? session.connection : session
}

function promiseOf(session: Session): object {
  return 'connection' in session ? session : session.promise()
}
