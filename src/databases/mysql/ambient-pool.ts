import { promisify } from 'node:util'
import type { Resource } from '../sql/index.ts'
import {
  ambientMethods,
  borrow,
  callbackOf,
  facade,
  intercept,
  isReleaseTaken,
  LENDABLE,
  type Lender,
  type Loan,
  lending,
  type Method,
  refuse,
  runBorrowed,
  withCallback,
} from '../sql/index.ts'
import { type MysqlResult, mysqlCall, type QueryMethod, sendInTurn, sendText } from './commands.ts'
import { isPromisePool } from './driver.ts'
import { connectionView } from './guarded-connection.ts'
import { isInPool } from './internals.ts'
import type { CoreConnectionShape, PromisePoolShape } from './shapes.ts'
import { assertMysql2Call } from './statements/statement-arguments.ts'
import { commandsOf } from './statements/statement-text.ts'

type MysqlLender = Lender<CoreConnectionShape>

/** mysql2's callback pool. */
interface CorePool extends Record<QueryMethod | 'getConnection' | 'releaseConnection' | 'promise', Method> {
  readonly config?: { readonly connectionConfig?: object }
}

/**
 * A mysql2 pool whose `query`, `execute` and `getConnection` work in the surrounding transaction. Outside of one it
 * behaves like the pool itself.
 * @param resource the resource of the same pool
 */
export function ambientMysqlPool<Pool extends object>(pool: Pool, resource: Resource<unknown>): Pool {
  const lender: MysqlLender = {
    resource,
    send: sendText,
    commandsOf,
    answer: (): MysqlResult => [{ fieldCount: 0, affectedRows: 0, insertId: 0, warningStatus: 0 }, undefined],
  }
  if (!isPromisePool(pool)) return corePool(pool as CorePool, lender) as Pool
  return promisePool(pool, corePool(pool.pool as CorePool, lender), lender) as Pool
}

/** @param core the wrapped callback pool */
function promisePool(pool: PromisePoolShape, core: CorePool, lender: MysqlLender): object {
  const methods = ambientMethods(
    pool,
    {
      query: (tx, args) => runBorrowed(tx, lender, mysqlCall('query', args)),
      execute: (tx, args) => runBorrowed(tx, lender, mysqlCall('execute', args)),
      getConnection: async () => ((await promisify(core.getConnection)()) as CoreConnectionShape).promise(),
    },
    assertMysql2Call,
  )
  return facade(pool, { ...methods, pool: core })
}

const guardedPools = new WeakSet<CorePool>()

/** The pool would list a branch's connection as free, and give it to another caller. Its helpers bypass the wrapper. */
function guardRelease(pool: CorePool): void {
  if (guardedPools.has(pool)) return
  guardedPools.add(pool)
  intercept(pool, 'releaseConnection', (args, release) => {
    const connection = args[0] as CoreConnectionShape & { readonly [LENDABLE]?: unknown }
    if (connection[LENDABLE] !== undefined) return connection.release()
    // The pool itself releases a connection that it has removed, so that a waiting caller gets a new one.
    return isReleaseTaken(connection) && isInPool(connection) ? undefined : release()
  })
}

function corePool(pool: CorePool, lender: MysqlLender): CorePool {
  guardRelease(pool)
  const lend = lending(lentConnection)
  const own = {
    ...ambientMethods(
      pool,
      {
        query(tx, args) {
          // The caller may await a promise, and would take the command for the result.
          if (Object.hasOwn(pool, 'query') && callbackOf(args) === undefined)
            throw refuse(
              `query() of the original pool of "${lender.resource.name}" was replaced, which a transaction would bypass. ` +
                'Use pool.promise(), or replace query() of the wrapped pool.',
            )
          return sendInTurn({ run: (call) => runBorrowed(tx, lender, call) }, 'query', args)
        },
        execute(tx, args) {
          const run = (): Promise<unknown> => runBorrowed(tx, lender, mysqlCall('execute', args))
          return withCallback(callbackOf(args), run, (result) => result as MysqlResult)
        },
        getConnection: (tx, args) => withCallback(callbackOf(args), async () => lend(await borrow(tx, lender))),
      },
      assertMysql2Call,
    ),
    releaseConnection: (connection: CoreConnectionShape): unknown => pool.releaseConnection(connection),
    promise: (...args: unknown[]): unknown => promisePool(pool.promise(...args), self, lender),
    get config(): unknown {
      const { config } = pool
      if (config?.connectionConfig === undefined) return config
      return facade(config, { connectionConfig: facade(config.connectionConfig, { pool: self }) })
    },
  }
  const self: CorePool = facade(pool, own)
  return self
}

/** The branch's connection, as a callback pool would return it. */
function lentConnection(loan: Loan<CoreConnectionShape, CoreConnectionShape>): CoreConnectionShape {
  const control =
    (verb: 'begin' | 'commit' | 'rollback') =>
    (...args: unknown[]): unknown => {
      const result = loan.lease[verb]()
      // A caller need not wait for the result. The next statement, or the transaction's end, reports the error.
      result.catch(() => {})
      return withCallback(
        callbackOf(args),
        () => result,
        (answer) => answer as MysqlResult,
      )
    }
  const release = (): void => loan.release()
  return connectionView(() => loan.lease, {
    beginTransaction: control('begin'),
    commit: control('commit'),
    rollback: control('rollback'),
    release,
    destroy: () => loan.release(true),
    // On a pool's connection it is the old name of `release`. Drizzle's `iterator()` still uses it.
    end: (callback?: Method) => Promise.resolve(release()).then(() => callback?.()),
    [Symbol.dispose]: release,
    [Symbol.asyncDispose]: release,
  })
}
