import { AsyncResource } from 'node:async_hooks'
import { ambientTransaction, type Method } from '../../sql/index.ts'

/**
 * P10: the plain calls of a query's own parsers join its transaction. Those of the pool's parsers can't, because the driver
 * does not tell them which query they serve.
 *
 * @param parsers the argument of `parsers()`: parsers by type, or a function that returns the parser of a column
 */
export function inCallerContext(parsers: unknown): unknown {
  if (!parsers || ambientTransaction() === undefined) return parsers
  const caller = new AsyncResource('concordat.parser')
  const bind = (parse: Method | undefined): Method | undefined =>
    parse && ((...args) => caller.runInAsyncScope(parse, undefined, ...args))
  if (typeof parsers === 'function') return bind((...column) => bind(parsers(...column)))
  const bound: Record<string, unknown> = {}
  for (const type in parsers) bound[type] = bind(Reflect.get(parsers, type))
  return bound
}
