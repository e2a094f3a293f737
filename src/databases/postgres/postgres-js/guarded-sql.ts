import { LENDABLE, type Lendable, sessionGate } from '../../sql/index.ts'
import { attachCallSiteOnRejection, commandsOf, isQuery, keepOrigin, redirect, relay } from './query.ts'
import type { JsReservedShape } from './shapes.ts'

const OWNED = new Set<PropertyKey>(['release', 'end', 'close', 'begin', 'reserve', 'notify', 'listen', 'subscribe'])
const QUERYING = new Set<PropertyKey>(['unsafe', 'file', 'batch'])

/**
 * The application's view of a reserved postgres.js function: the same tag function, but its queries pass through
 * the branch's queue.
 */
export function guardSql(lendable: Lendable<JsReservedShape>): JsReservedShape {
  const { client: sql, queue } = lendable
  const { run } = sessionGate(lendable, commandsOf)
  const guarded = (made: unknown): unknown => {
    if (!isQuery(made)) return made
    const { handler } = made
    keepOrigin(made)
    attachCallSiteOnRejection(made)
    redirect(made, queue.resource, (query) => relay(query, () => handler, run))
    return made
  }
  return new Proxy(sql, {
    apply: (target, self, args) => guarded(Reflect.apply(target, self, args)),
    get(target, key) {
      if (key === LENDABLE) return lendable
      // The session belongs to the branch, also after the end of a `using` block.
      if (key === Symbol.dispose || key === Symbol.asyncDispose) return () => {}
      if (OWNED.has(key)) return () => queue.refuseCall('sql', String(key))
      const value = Reflect.get(target, key, target) as unknown
      if (!QUERYING.has(key) || value === undefined) return value
      return (...args: unknown[]) => guarded((value as (...args: unknown[]) => unknown)(...args))
    },
  })
}
