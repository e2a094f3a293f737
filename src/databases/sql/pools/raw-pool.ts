import type { Txid } from '../../../base/index.ts'
import { atPlace, callSite } from '../call-sites.ts'
import { RawUse } from '../context/ambient-transaction.ts'
import { callbackOf, withCallback } from '../context/callbacks.ts'
import { ambientTransaction, calledWithin, detached, surroundingTxid } from '../context/context.ts'
import { forgetHelperCalls, refuseLateWork } from '../context/late-work.ts'
import { refuse } from '../context/refuse.ts'
import { warnOnce } from '../warn-once.ts'
import { helperPool, resources } from './pool-helpers.ts'
import type { Method } from './proxies.ts'
import { intercept, type TransactionTracker, trackerOf } from './transaction-tracker.ts'

/** A connection as its pool hands it out. */
interface Taken {
  release: Method
}

/** Marks the callback of a request that has been checked. mysql2 repeats a waiting request in the context of the code that closed a connection. */
const CHECKED = Symbol('checked')

/** The name under which the pool was first wrapped. */
export function resourceOfPool(pool: object): string | undefined {
  return resources.get(pool)
}

/**
 * Detects when the application uses its unwrapped pool inside a transaction: such work is not part of the transaction. It is refused
 * under `strict`, and otherwise reported. Concordat's own calls come from outside of transactions.
 *
 * @param method the method through which all others of the pool take a connection
 * @param sessionOf returns the server's id of a connection's session
 */
export function watchRawPool<Connection extends Taken>(
  pool: object,
  resource: string,
  method: string,
  sessionOf: (connection: Connection) => string | undefined,
): void {
  if (resources.has(pool)) return
  resources.set(pool, resource)
  // The pool's listeners serve all its users, whichever transaction causes the event.
  if ('emit' in pool) intercept(pool, 'emit', (_args, emit) => (ambientTransaction() ? detached(emit) : emit()))
  const take = Reflect.get(pool, method) as Method
  const watching = function (this: unknown, ...args: unknown[]): unknown {
    const callback = callbackOf(args)
    if (callback !== undefined && CHECKED in callback) return detached(() => take.apply(this, args))
    const wrapped = helperPool(pool) as Record<string, Method> | undefined
    if (wrapped !== undefined) return wrapped[method]!(...args)
    const refusal = refuseRawPool(resource)
    if (refusal !== undefined) return withCallback(callback, () => Promise.reject(refusal))
    const tx = ambientTransaction()
    const use = rawUse(resource)
    const taken = (connection?: Connection): void => {
      if (tx !== undefined && connection !== undefined) forgetHelperCalls(tx, connection)
      if (use !== undefined && connection !== undefined) follow(use, connection, sessionOf, tx?.txid)
      else use?.end()
    }
    // A pool calls back in the context of the code that freed the connection.
    const answer = (error: unknown, connection: Connection | undefined, ...rest: unknown[]): void => {
      taken(error ? undefined : connection)
      const call = (): unknown => callback!(error, connection, ...rest.map((done) => connection?.release ?? done))
      if (ambientTransaction() === tx) call()
      else if (tx?.transaction === undefined) detached(call)
      else calledWithin(tx, call)
    }
    answer[CHECKED] = true
    const request = (): unknown => take.apply(this, callback === undefined ? args : [...args.slice(0, -1), answer])
    if (tx === undefined) return request()
    // A new connection would keep this transaction's context for all its users.
    const taking = detached(request) as Promise<Connection>
    if (callback === undefined) taking.then(taken, () => taken())
    return taking
  }
  Object.defineProperty(pool, method, { value: watching, writable: true, configurable: true, enumerable: false })
}

/** The error for a call of the unwrapped pool, if it is made in a running, committing or failed transaction under `strict`. */
export function refuseRawPool(resource: string): Error | undefined {
  const tx = ambientTransaction()
  if (tx?.transaction === undefined) return refuseLateWork(tx, `the original pool of "${resource}" was used`)
  if (tx.isStrict !== true) return undefined
  return refuse(
    `the original pool of "${resource}" was used in a transaction${atPlace(callSite())}, so its work would commit by itself. ` +
      'Call the database that postgres() or mysql() returned, or, if this is intended, call the pool in outside(() => …).',
    tx,
  )
}

/**
 * Checks a statement on a connection that belongs to no branch. Call it before `tracker.note`.
 *
 * @param isInTransaction the server's last report, if it is known
 * @returns why it must not be sent
 */
export function checkRawStatement(
  resource: string,
  tracker: TransactionTracker,
  text: string | undefined,
  isInTransaction?: boolean,
): Error | undefined {
  const tx = ambientTransaction()
  // A transaction that begins in `outside()` is meant to be separate.
  if (tx === undefined && tracker.isOpen !== true) tracker.usedIn = surroundingTxid() ?? tracker.usedIn
  if (tx === undefined || tracker.onlyEnds(text)) return undefined
  if (tx.transaction === undefined) return refuseLateWork(tx, `a connection to "${resource}" was used`)
  if (tracker.usedIn === tx.txid && tx.isStrict !== true) return undefined
  const what = `a statement${atPlace(callSite())} uses a connection to "${resource}"`
  if (tracker.isOpen === true || isInTransaction === true) {
    return refuse(
      `${what} whose own transaction began outside of concordat.transaction(), so the two would not commit together. ` +
        'Call concordat.transaction() first and begin the other transaction inside it, or send the statement in outside(() => …).',
      tx,
    )
  }
  const message =
    `${what} that was taken outside of concordat.transaction(), so it is not part of the transaction. ` +
    'Take the connection inside the callback, or send the statement in outside(() => …).'
  if (tx.isStrict === true) return refuse(message, tx)
  tracker.usedIn = tx.txid
  warnOnce(message)
  return undefined
}

/**
 * Records the current call, if it is made in a running transaction.
 * @param stack a more accurate stack of the call site, if there is one
 */
export function rawUse(resource: string, stack?: string): RawUse | undefined {
  const tx = ambientTransaction()
  if (tx?.transaction === undefined || tx.usedRaw === undefined) return undefined
  const use = new RawUse(resource, callSite())
  if (stack) use.site.stack = stack
  detached(() => tx.usedRaw(use))
  return use
}

/** Tracks the use until the connection is released. */
function follow<Connection extends Taken>(
  use: RawUse,
  connection: Connection,
  sessionOf: (connection: Connection) => string | undefined,
  txid: Txid | undefined,
): void {
  const tracker = trackerOf(connection)
  if (tracker !== undefined) tracker.usedIn = txid
  use.runsIn(() => ({ id: sessionOf(connection) }))
  const { release } = connection
  connection.release = (...args: unknown[]) => {
    connection.release = release
    use.end()
    return release.apply(connection, args)
  }
}
