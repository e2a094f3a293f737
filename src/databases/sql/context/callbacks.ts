import { AsyncResource } from 'node:async_hooks'
import { attachCallSite, callSite } from '../call-sites.ts'
import type { Method } from '../pools/proxies.ts'

/**
 * Calls `work`, and then `callback` with the result, in its caller's context. Without a callback it returns the result.
 * @param spread converts the result into the callback's arguments
 */
export function withCallback(
  callback: Method | undefined,
  work: () => Promise<unknown>,
  spread: (result: unknown) => readonly unknown[] = (result) => [result],
): unknown {
  if (callback === undefined) return work()
  // A callback has no async stack, so the call site must be captured now.
  const site = callSite()
  work().then(
    (result) => process.nextTick(callback, null, ...spread(result)),
    (error) => {
      attachCallSite(error, site)
      process.nextTick(callback, error)
    },
  )
  return undefined
}

/**
 * The arguments, with the callback among them bound to its caller's context. A driver would call it in the connection's
 * context, which may belong to another transaction.
 */
export function bindCallback(args: readonly unknown[]): readonly unknown[] {
  const callback = callbackOf(args)
  return callback === undefined ? args : args.map((arg) => (arg === callback ? AsyncResource.bind(callback) : arg))
}

/**
 * Makes a stream or a query call its listeners in its creator's context.
 * @param methods those with which the driver feeds it
 */
export function keepContext(stream: object, methods: readonly string[]): void {
  const context = new AsyncResource('concordat.stream')
  for (const key of methods) {
    const method = Reflect.get(stream, key) as Method | undefined
    if (method !== undefined)
      Reflect.set(stream, key, (...args: unknown[]) => context.runInAsyncScope(method, stream, ...args))
  }
}

export function callbackOf(args: readonly unknown[]): Method | undefined {
  return args.findLast((arg): arg is Method => typeof arg === 'function')
}

/**
 * A shallow copy of an array or a plain object; anything else as it is. A driver reads its arguments during the call,
 * so the application may change them while the statement waits for its turn.
 */
export function snapshot(argument: unknown): unknown {
  if (Array.isArray(argument)) return [...argument]
  return (argument as object | undefined)?.constructor === Object ? { ...(argument as object) } : argument
}
