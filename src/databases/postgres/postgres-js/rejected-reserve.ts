/**
 * Version 3 keeps a rejected `reserve()` in its queue, and gives it the next free connection, which is never released. That happens when a
 * server refuses a new session, or has ended the previous one during a query (see `isStaleError`). Only a connection sees the request, so
 * this file finds all connections of a pool through its private lists.
 */
import type { Method } from '../../sql/index.ts'
import type { JsFunction, JsSqlShape } from './shapes.ts'

/** The request for a connection. A query has no `reserve`. */
interface Reservation {
  reserve?: (connection: Reconnecting) => void
  reject(error: Error): void
}

/** One of the pool's lists, such as that of its idle connections. */
type ConnectionList = Record<'push' | 'remove', (connection: Reconnecting) => unknown>

/** A pool keeps these objects for its whole life, and gives them new sockets. */
export interface Reconnecting {
  /** The list that it is in. */
  readonly queue: ConnectionList
  connect(request: Reservation): void
  /** Closes it after its pending queries. */
  end(): unknown
  terminate(): void
}

const seen = new WeakSet<object>()

/** Also covers each connection that enters or leaves a list in which this one has been. Usable as a query's option `onexecute`. */
export function reclaimFromRejected(connection: Reconnecting): true {
  if (seen.has(connection)) return true
  seen.add(connection)
  const { connect } = connection
  connection.connect = (request) => {
    const { reserve, reject } = request
    if (reserve !== undefined)
      request.reject = (error) => {
        request.reserve = close
        reject(error)
      }
    connect(request)
  }
  let list = watch(connection.queue)
  Object.defineProperty(connection, 'queue', { get: () => list, set: (next) => (list = watch(next)) })
  return true
}

/** New connections are found when they open. If the pool is already in use, an empty query reveals one of the older ones. */
export function findOpenConnections(sql: JsSqlShape): void {
  const { unsafe, parameters = {} } = sql as JsSqlShape & Pick<JsFunction, 'unsafe'> & { readonly parameters?: object }
  if (Object.keys(parameters).length === 0) return
  // Sent directly, so that it does not count as a query of the application.
  const query = Object.assign(unsafe(';', [], { onexecute: reclaimFromRejected }), { executed: true })
  query.catch(() => {})
  ;(query as { readonly handler?: Method }).handler?.(query)
}

function watch(list: ConnectionList): ConnectionList {
  if (seen.has(list)) return list
  seen.add(list)
  for (const key of ['push', 'remove'] as const) {
    const method = list[key]
    list[key] = (connection) => reclaimFromRejected(connection) && method(connection)
  }
  return list
}

/** A closed connection returns to the pool. */
function close(given: Reconnecting): void {
  const { queue } = given
  given.end()
  // Its `max_lifetime` ended while it was reserved, so the driver would wait for a query that never comes.
  if (given.queue === queue) given.terminate()
}
