// biome-ignore lint/suspicious/noExplicitAny: methods are handed through as they are
export type Method = (...args: any[]) => any

/** The properties that a view has instead of its target's. */
export type Own = Readonly<Record<PropertyKey, unknown>>

/** Maps each method that adds a listener to the one that adds a permanent listener at the same position. */
const LISTENING: ReadonlyMap<PropertyKey, string> = new Map([
  ['on', 'on'],
  ['addListener', 'on'],
  ['once', 'on'],
  ['prependListener', 'prependListener'],
  ['prependOnceListener', 'prependListener'],
])

/**
 * A stand-in for `target`, equal in every respect (`instanceof` too) except for the properties in `own`. It never
 * reveals `target`: where a method would return that, or a listener would have it as `this`, the view takes its place.
 */
export function view<T extends object>(target: T, own: Own): T {
  const self: T = new Proxy(target, {
    get: (_target, key) => (Object.hasOwn(own, key) ? own[key] : member(target, key, self)),
  })
  return self
}

/** A view that stores the properties set on it, because ORMs tag the pools and connections that they use. */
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
  const bound = (...args: unknown[]): unknown => {
    if (key === 'once' || key === 'prependOnceListener') emitter.removeListener!(event, bound)
    return listener.apply(self, args)
  }
  // The property `listener` lets `removeListener` find the wrapper. The emitter itself rejects a non-function.
  emitter[LISTENING.get(key)!]!(event, typeof listener === 'function' ? Object.assign(bound, { listener }) : listener)
  return self
}

function isClass(value: object): boolean {
  return Object.getOwnPropertyDescriptor(value, 'prototype')?.writable === false
}
