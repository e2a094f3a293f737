// An Observable or a generator does its work when it is consumed. Awaiting one does nothing, so its work must not count as done.
import { UnsafeCallError, warnOnce } from '../databases/sql/index.ts'

/** Several callbacks may pass one value on. The innermost has the most useful name. */
const warned = new WeakSet<object>()

/**
 * Checks a result that is passed on to the application, which may mean to consume it later.
 *
 * @param name of the callback, for messages
 * @throws UnsafeCallError if `result` is lazy and `mustRefuse` is set. Otherwise a lazy result causes a warning
 */
export function checkEager<T>(name: string, result: T, mustRefuse: boolean): T {
  const kind = lazyKindOf(result)
  if (kind === undefined) return result
  const advice = kind === 'a generator' ? 'Use an async function instead' : 'Return lastValueFrom() of it'
  const message = `${name} returns ${kind}, whose work is not awaited. ${advice}.`
  if (mustRefuse) throw new UnsafeCallError(message)
  if (!warned.has(result as object)) warnOnce(message)
  warned.add(result as object)
  return result
}

/**
 * Awaits what a callback has returned, where nothing would consume a lazy result. A callback that returns one directly has awaited
 * nothing, and is always refused. One that returns a promise of it may have done its work first, so only `strict` refuses it.
 *
 * @throws UnsafeCallError, and the callback's rejection
 */
export async function awaitEager<T>(name: string, returned: T | PromiseLike<T>, isStrict: boolean): Promise<T> {
  const result = await returned
  return checkEager(name, result, isStrict || (result === returned && !mayBeRunning(result)))
}

/** A Redis client, a store, a Subject and a stream can be subscribed to as well, and a cursor has `next`. None of them counts. */
function lazyKindOf(value: unknown): 'an Observable' | 'a generator' | undefined {
  // A Subject's `pipe()` returns another Subject, whose operators run only for a subscriber.
  if (has(value, 'subscribe') && has(value, 'operator')) return 'an Observable'
  // Not by its class, because compilers emulate generators for older targets.
  if (has(value, 'next')) return has(value, 'throw') && has(value, 'return') ? 'a generator' : undefined
  return has(value, 'subscribe') && has(value, 'pipe') && !has(value, 'on') ? 'an Observable' : undefined
}

/** Whether an Observable derives from a hot one. For example, `ClientProxy.emit()` of NestJS sends without a subscriber. */
function mayBeRunning(value: unknown): boolean {
  if (lazyKindOf(value) !== 'an Observable') return false
  const { source } = value as { readonly source?: unknown }
  return has(value, 'connect') || has(source, 'next') || mayBeRunning(source)
}

/** Uses `in` first, because a proxy may return a function for any name, or throw. */
function has(value: unknown, method: string): boolean {
  if (typeof value !== 'object' || value === null || !(method in value)) return false
  return typeof (value as Record<string, unknown>)[method] === 'function'
}
