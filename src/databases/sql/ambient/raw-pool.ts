import { callSite } from '../call-sites.ts'
import { RawUse } from './ambient-transaction.ts'
import { ambientTransaction, detached } from './context.ts'
import type { Method } from './proxies.ts'

/** A connection as its pool hands it out. */
interface Taken {
  release: Method
}

const watched = new WeakSet<object>()

/**
 * Detects when the application uses its unwrapped pool inside a transaction: such work is not part of the transaction.
 * The pool behaves as before, except that its method for taking a connection reports the call. Concordat's own calls
 * come from outside of transactions.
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
  if (watched.has(pool)) return
  watched.add(pool)
  const take = Reflect.get(pool, method) as Method
  const watching = function (this: unknown, ...args: unknown[]): unknown {
    const use = rawUse(resource)
    if (use === undefined) return take.apply(this, args)
    const callback = args.at(-1)
    if (typeof callback !== 'function') {
      const taking = take.apply(this, args) as Promise<Connection>
      taking.then(
        (connection) => follow(use, connection, sessionOf),
        () => use.end(),
      )
      return taking
    }
    return take.apply(this, [
      ...args.slice(0, -1),
      (error: unknown, connection: Connection | undefined, done: unknown) => {
        if (connection === undefined || error) use.end()
        else follow(use, connection, sessionOf)
        callback(error, connection, connection?.release ?? done)
      },
    ])
  }
  Object.defineProperty(pool, method, { value: watching, writable: true, configurable: true, enumerable: false })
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
  detached(() => tx.usedRaw?.(use))
  return use
}

/** Tracks the use until the connection is released. */
function follow<Connection extends Taken>(
  use: RawUse,
  connection: Connection,
  sessionOf: (connection: Connection) => string | undefined,
): void {
  use.runsIn(() => ({ id: sessionOf(connection) }))
  const { release } = connection
  connection.release = (...args: unknown[]) => {
    connection.release = release
    use.end()
    return release.apply(connection, args)
  }
}
