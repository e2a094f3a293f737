import type { Own } from '../../sql/index.ts'
import { ambience } from '../../sql/index.ts'
import { attachCallSiteOnRejection, isQuery, keepOrigin, redirect } from './query.ts'
import { markOutside } from './raw-pool.ts'
import type { JsHandler, JsQueryShape, JsReservedShape } from './shapes.ts'

/** How a session sends a query: its handler, which for `file` knows the path. */
export type HandlerOf = (session: JsReservedShape) => JsHandler

/** Chooses the handler that sends a query. `undefined` leaves the query to the function that created it. */
export type QueryRouter = (handlerOf: HandlerOf, query: JsQueryShape) => JsHandler | undefined

type Made = (...args: unknown[]) => unknown

/**
 * Wraps the tag function `sql` so that `router` decides where its queries go.
 *
 * @param later consulted when a query is sent, if `router` returned undefined and the query was not created in
 * `outside()`
 */
export function tagged<Sql extends object>(
  sql: Sql,
  resource: string,
  router: QueryRouter,
  own: Own,
  later?: (handlerOf: HandlerOf, query: JsQueryShape) => boolean,
): Sql {
  const adopt = (made: unknown, handlerOf: HandlerOf): unknown => {
    if (!isQuery(made)) return made
    const original = made.handler
    keepOrigin(made)
    const chosen = router(handlerOf, made)
    if (chosen === undefined && (later === undefined || ambience() === 'outside')) {
      markOutside(made)
      return made
    }
    if (chosen !== undefined) attachCallSiteOnRejection(made)
    redirect(made, resource, chosen ?? ((query) => later!(handlerOf, query) || original(query)))
    return made
  }
  const usual: HandlerOf = (session) =>
    (session.unsafe('', [], { onexecute: () => true }) as unknown as JsQueryShape).handler
  return new Proxy(sql, {
    apply: (target, self, args) => adopt(Reflect.apply(target as unknown as Made, self, args), usual),
    has: (target, key) => Object.hasOwn(own, key) || Reflect.has(target, key),
    get(target, key) {
      if (Object.hasOwn(own, key)) return Reflect.get(own, key)
      const value = Reflect.get(target, key, target) as unknown
      if (typeof value !== 'function') return value
      if (key === 'unsafe' || key === 'batch') return (...args: unknown[]) => adopt((value as Made)(...args), usual)
      if (key === 'file') {
        const handlerOf: (args: unknown[]) => HandlerOf = (args) => (session) =>
          ((session as unknown as Record<'file', Made>).file(...args) as JsQueryShape).handler
        return (...args: unknown[]) => adopt((value as Made)(...args), handlerOf(args))
      }
      // Unbound: the driver's functions need no `this`, and `typed` has the application's types as properties.
      return value
    },
  })
}
