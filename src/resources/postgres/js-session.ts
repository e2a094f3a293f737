import { LENDABLE, type Lendable } from '../ambient/lending.ts'
import { leadToCall, neededSite, usualSite } from '../stacks.ts'
import type { StatementQueue } from '../statement-queue.ts'
import type { JsHandler, JsQueryShape, JsReservedShape } from './js-shapes.ts'

const OWNED = new Set<PropertyKey>(['release', 'end', 'close', 'begin', 'reserve', 'notify', 'listen', 'subscribe'])
const QUERYING = new Set<PropertyKey>(['unsafe', 'file'])

/**
 * The application's view of a reserved postgres.js function: the same tag function, but its queries pass through
 * `queue`.
 */
export function guardSql(sql: JsReservedShape, queue: StatementQueue): JsReservedShape {
  const handlers = new WeakMap<JsHandler, JsHandler>()
  const guarded = (made: unknown): unknown => {
    if (!isQuery(made)) return made
    leadRejectionToCall(made)
    const handler = made.handler
    let ours = handlers.get(handler)
    if (ours === undefined) {
      ours = guardHandler(handler, queue)
      handlers.set(handler, ours)
    }
    made.handler = ours
    return made
  }
  return new Proxy(sql, {
    apply: (target, self, args) => guarded(Reflect.apply(target, self, args)),
    get(target, key) {
      if (key === LENDABLE) return { client: sql, queue } satisfies Lendable
      if (OWNED.has(key)) return () => queue.refuseCall('sql', String(key))
      const value = Reflect.get(target, key, target) as unknown
      if (!QUERYING.has(key)) return value
      return (...args: unknown[]) => guarded((value as (...args: unknown[]) => unknown)(...args))
    },
  })
}

/** Every query passes through the queue when it is sent. */
function guardHandler(handler: JsHandler, queue: StatementQueue): JsHandler {
  const ours: JsHandler = (query) => {
    const { resolve, reject } = query
    queue.run({ text: textOf(query), send: () => answered(query, handler), commandsOf }).then(resolve, reject)
  }
  ours.debug = handler.debug
  return ours
}

/** What the driver settles a query with, which itself is not settled yet. */
export function answered(query: JsQueryShape, handler: JsHandler): Promise<unknown> {
  return new Promise((resolve, reject) => {
    query.resolve = resolve
    query.reject = reject
    handler(query)
  })
}

/** The text without its values; undefined for a file that has not been read yet. */
export function textOf({ strings }: JsQueryShape): string | undefined {
  return strings.length === 0 ? undefined : strings.join(' ')
}

export function isQuery(made: unknown): made is JsQueryShape {
  return typeof (made as { handler?: unknown } | null)?.handler === 'function'
}

export function commandsOf(result: unknown): string[] {
  const results = Array.isArray(result) && Array.isArray(result[0]) && 'command' in result[0] ? result : [result]
  return results.map((one) => String((one as { command?: unknown } | undefined)?.command))
}

/**
 * Makes the stack of the query's error lead to where the query was made. It is settled by its driver and not by us, so nothing
 * tells then what awaits it.
 */
export function leadRejectionToCall(query: JsQueryShape): void {
  // An empty text is never sent. It only serves to get its handler.
  if (query.strings[0] === '' && query.strings.length === 1) return
  const site = usualSite()
  const { reject } = query
  query.reject = (error) => {
    if (neededSite(site) !== undefined) leadToCall(error, site)
    reject(error)
  }
}
