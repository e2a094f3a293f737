import { AsyncResource } from 'node:async_hooks'
import { callSite, leadToCall } from '../stacks.ts'

// biome-ignore lint/suspicious/noExplicitAny: methods are handed through as they are
export type Method = (...args: any[]) => any

/** The properties that a facade has instead of its target's. */
export type Own = Readonly<Record<PropertyKey, unknown>>

/**
 * A stand-in for `target`, equal in every respect (`instanceof` too) except for the properties in `own`. Properties
 * that are set on it stay with it, because ORMs mark the connections that they take.
 */
export function facade<T extends object>(target: T, own: Own): T {
  const marks: Record<PropertyKey, unknown> = {}
  return new Proxy(target, {
    get(_target, key) {
      if (Object.hasOwn(marks, key)) return marks[key]
      if (Object.hasOwn(own, key)) return own[key]
      return bound(target, key)
    },
    set(_target, key, value) {
      marks[key] = value
      return true
    },
    has: (_target, key) => Object.hasOwn(marks, key) || Reflect.has(target, key),
    deleteProperty: (_target, key) => delete marks[key],
  })
}

/** A property of `target`. Its methods always have `target` as `this`. */
export function bound(target: object, key: PropertyKey): unknown {
  const value = Reflect.get(target, key, target) as unknown
  return typeof value === 'function' && !isClass(value) ? value.bind(target) : value
}

/**
 * Calls `work` with the arguments before the callback, and then the callback with the result, in its caller's context.
 * Without a callback it returns the result.
 * @param spread converts the result into the callback's arguments
 */
export function calling(
  args: readonly unknown[],
  work: (...args: unknown[]) => Promise<unknown>,
  spread: (result: unknown) => readonly unknown[] = (result) => [result],
): unknown {
  const callback = callbackOf(args)
  if (callback === undefined) return work(...args)
  // Nothing awaits a callback, so the place of the call is known only now.
  const site = callSite()
  work(...args.filter((arg) => arg !== callback)).then(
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

export function callbackOf(args: readonly unknown[]): Method | undefined {
  const last = args.at(-1)
  return typeof last === 'function' ? (last as Method) : undefined
}

function isClass(value: object): boolean {
  return Object.getOwnPropertyDescriptor(value, 'prototype')?.writable === false
}
