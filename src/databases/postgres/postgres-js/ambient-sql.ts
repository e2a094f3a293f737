import type { AmbientTransaction, Method, Own, Resource } from '../../sql/index.ts'
import {
  ambience,
  ambientMethods,
  type BorrowedConnection,
  BranchStatementRefusedError,
  borrow,
  inTrackedScope,
  type Lender,
  owningSavepoints,
  refuse,
  runBorrowed,
} from '../../sql/index.ts'
import { sqlStateOf } from '../errors.ts'
import { type BranchSql, commandsOf, type Route, sendText } from './branch-sql.ts'
import { internalsOf, openLargeObject } from './internals.ts'
import { uncancellable } from './raw-pool.ts'
import { isTemplate, type JsFunction, type JsSqlShape } from './shapes.ts'
import { tagged } from './tag-function.ts'

type Lease = BorrowedConnection<BranchSql>

/** The way of a handle's statements into the branch. */
type Gate = Pick<Lease, 'tx' | 'lendable' | 'run'>

const ROLLED_BACK =
  'this handle belongs to a sql.begin() or sql.savepoint() that was rolled back; await all work inside its callback'

interface Wrapped {
  readonly resource: string
  /** A function with the wrapper's members and `own`, whose queries take `route`. */
  readonly over: (route: Route, own?: Own) => object
}

/**
 * A postgres.js `sql` function whose queries, `begin`, `reserve` and `largeObject` work in the transaction around the
 * call. Outside of one it is the function itself.
 *
 * @param resource the resource of the same function
 */
export function ambientSql<Sql extends object>(sql: Sql, resource: Resource<unknown>): Sql {
  const lender: Lender<BranchSql> = {
    resource,
    send: sendText,
    commandsOf,
    answer: (command) =>
      Object.defineProperties([], { command: { value: command }, count: { value: null }, columns: { value: [] } }),
  }
  const pool = sql as unknown as JsSqlShape & JsFunction
  const { hasKnownShape } = internalsOf(sql)
  const checked = (tx: AmbientTransaction): AmbientTransaction => {
    if (hasKnownShape) return tx
    throw refuse(
      `Concordat can't detect queries of the original pool of "${resource.name}" with this version of postgres.js; use a tested one`,
      tx,
    )
  }
  const routeIn = (tx: AmbientTransaction): Route => ({
    run: (call) => runBorrowed(checked(tx), lender, call),
    hold: () => tx.started(resource.name),
    tx,
    resource: resource.name,
  })
  const lend = async (tx: AmbientTransaction): Promise<Lease> => borrow(checked(tx), lender)
  const reserve = async (tx: AmbientTransaction): Promise<object> => {
    const lease = await lend(tx)
    const release = (): void => lease.release()
    const begin = (...args: unknown[]): unknown => nested(wrapped, lease, args)
    const ends = { release, [Symbol.dispose]: release, [Symbol.asyncDispose]: release }
    return wrapped.over(routeOver(wrapped, lease), { ...ends, begin, notify })
  }
  const own = ambientMethods(sql, {
    begin: (tx, args) => uncancellable(lend(tx).then((lease) => nested(wrapped, lease, args))),
    reserve: (tx) => uncancellable(reserve(tx)),
    // A savepoint would hold up all other statements until `close`, so the branch itself is the object's transaction.
    largeObject: (tx, args) => openLargeObject(sql, wrapped.over(routeIn(tx)), args),
    notify,
  })
  const wrapped: Wrapped = {
    resource: resource.name,
    over: (route, more) =>
      Object.assign(
        tagged(pool, pool, () => route, { ...pool, ...wrapper }),
        more,
      ),
  }
  const wrapper = tagged(pool, pool, () => {
    const context = ambience()
    return typeof context === 'object' ? routeIn(context) : context
  })
  // The wrapper inherits the members that the original gets later.
  return Object.setPrototypeOf(Object.assign(wrapper, own), sql) as Sql
}

/**
 * Refused in a branch: the driver would send it over another connection, and PostgreSQL could not prepare it in this
 * one.
 */
function notify(): Promise<never> {
  return Promise.reject(refuse(new BranchStatementRefusedError('sql.notify()'), 'nothing'))
}

/** Sends everything through one lease. @param failed gets the error of each query that fails */
function routeOver({ resource }: Wrapped, lease: Gate, failed?: (error: unknown) => void): Route {
  return {
    run(call) {
      const result = lease.run(call)
      if (failed !== undefined) result.catch(failed)
      return result
    },
    hold: () => lease.tx.started(resource),
    tx: lease.tx,
    resource,
  }
}

/** `sql.begin` inside a transaction: a savepoint. */
async function nested(wrapped: Wrapped, lease: Lease, args: readonly unknown[]): Promise<unknown> {
  const text = args.length > 1 ? `BEGIN ${String(args[0]).replace(/[^a-z ]/gi, '')}` : 'BEGIN'
  await lease.run({ text, send: (client) => sendText(client, text) })
  const result = await inScope(wrapped, lease, args.at(-1) as Method, () => lease.rollback())
  await lease.commit()
  return result
}

function savepoint(wrapped: Wrapped, lease: Gate, args: readonly unknown[]): Promise<unknown> {
  const run = (text: string): Promise<unknown> => lease.run({ text, send: (client) => sendText(client, text) })
  const work = isTemplate(args[0]) ? (sql: Method) => sql(...args) : (args.at(-1) as Method)
  const name = lease.lendable.queue.nextSavepoint()
  return owningSavepoints(async () => {
    await run(`SAVEPOINT ${name}`)
    return inScope(wrapped, lease, work, () => run(`ROLLBACK TO SAVEPOINT ${name}`))
  })
}

/**
 * Runs the callback of `begin` or `savepoint`. As in the driver, a query that fails undoes the scope even if its error
 * is caught.
 */
async function inScope(wrapped: Wrapped, lease: Gate, work: Method, undo: () => Promise<unknown>): Promise<unknown> {
  const errors: unknown[] = []
  let isUndone = false
  // P10: code that outlives the rollback would commit the rest of its work with the branch. Inner handles pass this gate too.
  const run: Gate['run'] = (call) => (isUndone ? Promise.reject(refuse(ROLLED_BACK, 'nothing')) : lease.run(call))
  const gate: Gate = { tx: lease.tx, lendable: lease.lendable, run }
  const route = routeOver(wrapped, gate, (error) => errors.push(error))
  const scope = wrapped.over(route, {
    savepoint: (...args: unknown[]) => savepoint(wrapped, gate, args),
    begin: () => Promise.reject(lease.lendable.queue.refuse('sql.begin() inside sql.begin()')),
    notify,
    // Poisons the branch, so that the work can't commit if this error is caught.
    rollback: () => {
      throw lease.lendable.queue.refuse('sql.rollback() (throw an error instead)')
    },
  })
  try {
    const result = await inTrackedScope(scope, () => work(scope))
    if (errors.length > 0) throw errors[0]
    return result
  } catch (error) {
    isUndone = true
    // If this fails, the branch can only abort, and the caller needs the first error.
    await undo().catch((refusal: unknown) => lease.lendable.queue.work.poison(refusal))
    throw sqlStateOf(error) === '25P02' ? (errors[0] ?? error) : error
  }
}
