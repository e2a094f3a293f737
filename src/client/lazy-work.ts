// An Observable, a generator or a lazy query in an array does its work when it is consumed. Awaiting the result does nothing,
// so its work must not count as done.
import { isPromise } from 'node:util/types'
import { refuse } from '../databases/sql/index.ts'

/** Reaches the queries in `{ key: [[query]] }`. */
const DEPTH_MAX = 4

const ADVICE = {
  'a generator': 'Use an async function instead',
  'an Observable': 'Return lastValueFrom() of it',
  'a collection of queries': 'Await each of them, for example with Promise.all()',
}

/**
 * Checks a result that is passed on to the application, which would start its work later.
 *
 * @param name of the callback, for messages
 * @throws UnsafeCallError
 */
export function checkEager<T>(name: string, result: T): T {
  return isHot(result) ? result : refuseLazy(name, result)
}

/**
 * Awaits what a callback has returned, where its work must have ended. So a hot Observable is refused too.
 *
 * @throws UnsafeCallError, and the callback's rejection
 */
export async function awaitEager<T>(name: string, returned: T | PromiseLike<T>): Promise<T> {
  return refuseLazy(name, await returned)
}

function refuseLazy<T>(name: string, result: T): T {
  const kind = lazyKindOf(result) ?? (holdsLazyQuery(result, DEPTH_MAX) ? 'a collection of queries' : undefined)
  if (kind === undefined) return result
  throw refuse(`${name} returns ${kind}, whose work is not awaited. ${ADVICE[kind]}.`, 'nothing')
}

/** A promise is at work already, but any other thenable may start only when it is awaited, as the queries of Drizzle and Knex do. */
function holdsLazyQuery(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null || depth === 0) return false
  if (has(value, 'then')) return !isPromise(value)
  if (Array.isArray(value)) return value.some((each) => holdsLazyQuery(each, depth - 1))
  // Only the result itself: the members of rows would take long.
  if (depth < DEPTH_MAX || Object.getPrototypeOf(value) !== Object.prototype) return false
  return Object.values(Object.getOwnPropertyDescriptors(value)).some((each) => holdsLazyQuery(each.value, depth - 1))
}

/** A Redis client, a store, a Subject and a stream can be subscribed to as well, and a cursor has `next`. None of them counts. */
function lazyKindOf(value: unknown): 'an Observable' | 'a generator' | undefined {
  // A Subject's `pipe()` returns another Subject, whose operators run only for a subscriber.
  if (has(value, 'subscribe') && has(value, 'operator')) return 'an Observable'
  // Not by its class, because compilers emulate generators for older targets.
  if (has(value, 'next')) return has(value, 'throw') && has(value, 'return') ? 'a generator' : undefined
  return has(value, 'subscribe') && has(value, 'pipe') && !has(value, 'on') ? 'an Observable' : undefined
}

/** Whether subscribing starts no work, because the Observable only shares a source and has no operator. NestJS's `emit()` returns one. */
function isHot(value: unknown): boolean {
  if (lazyKindOf(value) !== 'an Observable' || has(value, 'operator')) return false
  const { source } = value as { readonly source?: unknown }
  return has(value, 'connect') || (has(source, 'next') && lazyKindOf(source) === undefined)
}

/** Uses `in` first, because a proxy may return a function for any name, or throw. */
function has(value: unknown, method: string): boolean {
  if (typeof value !== 'object' || value === null || !(method in value)) return false
  return typeof (value as Record<string, unknown>)[method] === 'function'
}
