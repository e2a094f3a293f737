import { EventEmitter } from 'node:events'
import { ambientTransaction, calledWithin } from '../context/context.ts'
import { refuse } from '../context/refuse.ts'

// biome-ignore lint/suspicious/noExplicitAny: methods are handed through as they are
export type Method = (...args: any[]) => any

/** The properties that a facade has instead of its target's. */
export type Own = Readonly<Record<PropertyKey, unknown>>

/** Replaces a call. `call` runs the original method, with the same arguments unless it gets others. */
export type Interceptor<Self> = (
  args: readonly unknown[],
  call: (changed?: readonly unknown[]) => unknown,
  self: Self,
) => unknown

/** Maps each method that adds a listener to the one that adds a permanent listener at the same position. */
const LISTENING: ReadonlyMap<PropertyKey, string> = new Map([
  ['on', 'on'],
  ['addListener', 'on'],
  ['once', 'on'],
  ['prependListener', 'prependListener'],
  ['prependOnceListener', 'prependListener'],
])

/** The drivers' methods that change the state of their object, and send no statement. */
const STATEFUL = /^(?:_|(?:end|pause|resume)$)/

/** Replaces a method of one object. */
export function intercept<Self>(object: object, method: string, called: Interceptor<Self>): void {
  // Tracing libraries replace the method in the prototype, perhaps later.
  const prototype = Object.getPrototypeOf(object) as Record<string, Method>
  const own = Object.getOwnPropertyDescriptor(object, method)?.value as Method | undefined
  const value = function (this: Self, ...args: unknown[]): unknown {
    return called(args, (changed = args) => (own ?? prototype[method]!).apply(this, changed as unknown[]), this)
  }
  Object.defineProperty(object, method, { value, writable: true, configurable: true })
}

/**
 * Replaces a method in the class that first defines it, so that subclasses and `super` calls reach the replacement too.
 *
 * @returns the prototype of that class; undefined if the method is missing, or any copy of this package has replaced it before
 */
export function interceptClass<Self>(object: object, method: string, called: Interceptor<Self>): object | undefined {
  let base: object | undefined
  for (let each = object; each !== null; each = Object.getPrototypeOf(each))
    if (Object.hasOwn(each, method)) base = each
  const mark = Symbol.for(`concordat.intercepted.${method}`)
  if (base === undefined || Object.hasOwn(base, mark)) return undefined
  intercept(Object.defineProperty(base, mark, { value: true }), method, called)
  return base
}

/**
 * A stand-in for `target`, equal in every respect except for the properties in `own`: also for `instanceof`, and when it is copied.
 *
 * 1. It never reveals `target`: methods and listeners have the facade as `this`, and return it.
 * 2. New properties and replaced methods stay in the facade, because ORMs tag and wrap the pools and connections that they use.
 */
export function facade<T extends object>(target: T, own: Own): T {
  const kept: Record<PropertyKey, unknown> = Object.create(null)
  // The fields of the driver and of the application's subclass remain those of the target.
  const isField = (key: PropertyKey): boolean =>
    Object.hasOwn(target, key) && !String(key).startsWith('__') && typeof Reflect.get(target, key) !== 'function'
  const holderOf = (key: PropertyKey): object =>
    key in kept || Object.hasOwn(own, key) || !isField(key) ? kept : target
  const isEnumerable = (key: PropertyKey): boolean => Object.prototype.propertyIsEnumerable.call(target, key)
  const self: T = new Proxy(target, {
    get(_target, key) {
      if (key in kept) return Reflect.get(kept, key, self)
      return Object.hasOwn(own, key) ? own[key] : member(target, key, self)
    },
    // An object that inherits from the facade gets a property of its own.
    set: (_target, key, value, receiver) =>
      receiver === self ? Reflect.set(holderOf(key), key, value) : Reflect.set({}, key, value, receiver),
    defineProperty: (_target, key, property) =>
      Reflect.defineProperty(holderOf(key), key, { configurable: true, ...property }),
    getOwnPropertyDescriptor(_target, key) {
      if (key in kept) return Reflect.getOwnPropertyDescriptor(kept, key)
      if (!Object.hasOwn(own, key)) return Reflect.getOwnPropertyDescriptor(target, key)
      return { value: own[key], writable: true, configurable: true, enumerable: isEnumerable(key) }
    },
    ownKeys: () => [...new Set([...Reflect.ownKeys(target), ...Reflect.ownKeys(kept)])],
    deleteProperty: (_target, key) => Reflect.deleteProperty(holderOf(key), key),
    has: (_target, key) => key in kept || key in target,
  })
  return self
}

/** A property of `target`, as its facade `self` has it. */
function member(target: object, key: PropertyKey, self: object): unknown {
  const value = read(target, key, self)
  if (value === target) return self
  if (typeof value !== 'function' || key === 'constructor' || isClass(value)) return value
  if (LISTENING.has(key)) return (event: unknown, listener: Method) => listen(target, key, self, event, listener)
  return (...args: unknown[]) => {
    // If such a method sends a statement after all, the watch of the driver's class refuses it.
    const result =
      key in EventEmitter.prototype || STATEFUL.test(String(key))
        ? value.apply(target, args)
        : callOn(self, value as Method, args)
    return result === target ? self : result
  }
}

function read(target: object, key: PropertyKey, self: object): unknown {
  try {
    return Reflect.get(target, key, self)
  } catch {
    // A getter that reads a private field.
    return Reflect.get(target, key)
  }
}

/** No proxy has the private fields of its target, and the language's own error does not say what to do. */
function callOn(self: object, method: Method, args: unknown[]): unknown {
  const explain = (error: unknown): never => {
    if (!(error instanceof TypeError) || !/\bprivate\b|^Receiver must be/.test(error.message)) throw error
    const message = `${method.name}() uses a private member, which a wrapped pool or connection lacks. Use a plain property instead.`
    throw refuse(message, undefined, { cause: error })
  }
  try {
    const result: unknown = method.apply(self, args)
    return Object(result).constructor === Promise ? (result as Promise<unknown>).catch(explain) : result
  } catch (error) {
    return explain(error)
  }
}

function listen(target: object, key: PropertyKey, self: object, event: unknown, listener: Method): object {
  const emitter = target as Record<string, Method>
  // A notice is a part of a statement's answer, so the calls of its listener belong to the transaction.
  const tx = event === 'notice' ? ambientTransaction() : undefined
  const bound = (...args: unknown[]): unknown => {
    if (key === 'once' || key === 'prependOnceListener') emitter.removeListener!(event, bound)
    const call = (): unknown => listener.apply(self, args)
    return tx?.transaction === undefined ? call() : calledWithin(tx, call)
  }
  // The property `listener` lets `removeListener` find the wrapper. The emitter itself rejects a non-function.
  emitter[LISTENING.get(key)!]!(event, typeof listener === 'function' ? Object.assign(bound, { listener }) : listener)
  return self
}

function isClass(value: object): boolean {
  return Object.getOwnPropertyDescriptor(value, 'prototype')?.writable === false
}
