import { LENDABLE, type Lendable } from '../ambient/borrowed-connection.ts'
import type { StatementQueue } from '../statement-queue.ts'
import { commandsOf, isQuery, leadRejectionToCall, redirect, relay, textOf } from './js-query.ts'
import type { JsReservedShape } from './js-shapes.ts'

const OWNED = new Set<PropertyKey>(['release', 'end', 'close', 'begin', 'reserve', 'notify', 'listen', 'subscribe'])
const QUERYING = new Set<PropertyKey>(['unsafe', 'file', 'batch'])

/**
 * The application's view of a reserved postgres.js function: the same tag function, but its queries pass through
 * `queue`.
 */
export function guardSql(sql: JsReservedShape, queue: StatementQueue): JsReservedShape {
  const guarded = (made: unknown): unknown => {
    if (!isQuery(made)) return made
    const { handler } = made
    leadRejectionToCall(made)
    redirect(made, queue.resource, (query) =>
      relay(query, (send) => queue.run({ text: textOf(query), send: () => send(handler), commandsOf })),
    )
    return made
  }
  return new Proxy(sql, {
    apply: (target, self, args) => guarded(Reflect.apply(target, self, args)),
    get(target, key) {
      if (key === LENDABLE) return { client: sql, queue } satisfies Lendable
      // The session belongs to the branch, also after the end of a `using` block.
      if (key === Symbol.dispose || key === Symbol.asyncDispose) return () => {}
      if (OWNED.has(key)) return () => queue.refuseCall('sql', String(key))
      const value = Reflect.get(target, key, target) as unknown
      if (!QUERYING.has(key) || value === undefined) return value
      return (...args: unknown[]) => guarded((value as (...args: unknown[]) => unknown)(...args))
    },
  })
}
