import { AsyncResource } from 'node:async_hooks'
import { callSite, leadToCall } from '../call-sites.ts'

// biome-ignore lint/suspicious/noExplicitAny: methods are handed through as they are
export type Method = (...args: any[]) => any

/** The properties that a view has instead of its target's. */
export type Own = Readonly<Record<PropertyKey, unknown>>

/** The methods of an event emitter that add a listener, each with the method that adds a lasting one in the same place. */
const LISTENING: ReadonlyMap<PropertyKey, string> = new Map([
  ['on', 'on'],
  ['addListener', 'on'],
  ['once', 'on'],
  ['prependListener', 'prependListener'],
  ['prependOnceListener', 'prependListener'],
])

/**
 * A stand-in for `target`, equal in every respect (`instanceof` too) except for the properties in `own`. It never reveals `target`:
 * where a method would return that, or a listener would have it as `this`, the view takes its place.
 */
export function view<T extends object>(target: T, own: Own): T {
  const self: T = new Proxy(target, {
    get: (_target, key) => (Object.hasOwn(own, key) ? own[key] : member(target, key, self)),
  })
  return self
}

/** A view that keeps the properties that are set on it, because ORMs mark the pools and connections that they take. */
export function facade<T extends object>(target: T, own: Own): T {
  const marks: Record<PropertyKey, unknown> = {}
  const self: T = new Proxy(target, {
    get(_target, key) {
      if (Object.hasOwn(marks, key)) return marks[key]
      return Object.hasOwn(own, key) ? own[key] : member(target, key, self)
    },
    set(_target, key, value) {
      marks[key] = value
      return true
    },
    has: (_target, key) => Object.hasOwn(marks, key) || Reflect.has(target, key),
    deleteProperty: (_target, key) => delete marks[key],
  })
  return self
}

/** A property of `target`, as its view `self` has it. */
function member(target: object, key: PropertyKey, self: object): unknown {
  const value = Reflect.get(target, key, target) as unknown
  if (typeof value !== 'function' || key === 'constructor' || isClass(value)) return value
  if (LISTENING.has(key)) return (event: unknown, listener: Method) => listen(target, key, self, event, listener)
  return (...args: unknown[]) => {
    const result: unknown = Reflect.apply(value, target, args)
    return result === target ? self : result
  }
}

function listen(target: object, key: PropertyKey, self: object, event: unknown, listener: Method): object {
  const emitter = target as Record<string, Method>
  const heard = (...args: unknown[]): unknown => {
    if (key === 'once' || key === 'prependOnceListener') emitter.removeListener!(event, heard)
    return listener.apply(self, args)
  }
  // By the property `listener`, an emitter finds it again for `removeListener`. The emitter itself rejects what is no function.
  emitter[LISTENING.get(key)!]!(event, typeof listener === 'function' ? Object.assign(heard, { listener }) : listener)
  return self
}

/**
 * Calls `work`, and then `callback` with the result, in its caller's context. Without a callback it returns the result.
 * @param spread converts the result into the callback's arguments
 */
export function calling(
  callback: Method | undefined,
  work: () => Promise<unknown>,
  spread: (result: unknown) => readonly unknown[] = (result) => [result],
): unknown {
  if (callback === undefined) return work()
  // Nothing awaits a callback, so the place of the call is known only now.
  const site = callSite()
  work().then(
    (result) => process.nextTick(callback, null, ...spread(result)),
    (error) => {
      leadToCall(error, site)
      process.nextTick(callback, error)
    },
  )
  return undefined
}

/**
 * The arguments, with the callback among them bound to its caller's context. A driver would call it in the connection's
 * context, which may belong to another transaction.
 */
export function inContext(args: readonly unknown[]): readonly unknown[] {
  const callback = callbackOf(args)
  return callback === undefined ? args : args.map((arg) => (arg === callback ? AsyncResource.bind(callback) : arg))
}

/** Makes a stream or a query call its listeners in its creator's context. @param methods those with which the driver feeds it */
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
 * A shallow copy of an array or a plain object; anything else as it is. A driver reads its arguments during the call, so the
 * application may change them while the statement waits for its turn.
 */
export function snapshot(argument: unknown): unknown {
  if (Array.isArray(argument)) return [...argument]
  return (argument as object | undefined)?.constructor === Object ? { ...(argument as object) } : argument
}

function isClass(value: object): boolean {
  return Object.getOwnPropertyDescriptor(value, 'prototype')?.writable === false
}
