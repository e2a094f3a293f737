import { EventEmitter } from 'node:events'
import { ambientTransaction, calledWithin } from '../context/context.ts'
import { noteHelperCall } from '../context/late-work.ts'
import { callRawHelper } from './pool-helpers.ts'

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

/** The drivers' methods that change the state of their object, and send no statement. */
const STATEFUL = /^(?:_|(?:end|pause|resume)$)/

/** Private fields, also as compilers rewrite them. No proxy has those of its target. */
const PRIVATE_FIELD = /\.#|__(?:classP|p)rivate|_class_private/

/** An own method with such source may be an arrow function or a bound one, which ignores the `this` of its call. */
const MAY_BE_BOUND = /\b(?:this|super)\b|\[native code\]/

/**
 * A stand-in for `target`, equal in every respect (`instanceof` too) except for the properties in `own`. It never reveals `target`:
 * methods and listeners have the view as `this`, and return it. A replacement of a property in `own` stays in the view.
 */
export function view<T extends object>(target: T, own: Own): T {
  return standIn(target, own, (key) => Object.hasOwn(own, key))
}

/** A view that stores all properties set on it, because ORMs tag the pools and connections that they use. */
export function facade<T extends object>(target: T, own: Own): T {
  // The fields of the application's subclass, which its methods update, remain those of the target.
  const isField = (key: PropertyKey): boolean =>
    Object.hasOwn(target, key) && !String(key).startsWith('__') && typeof Reflect.get(target, key) !== 'function'
  return standIn(target, own, (key) => Object.hasOwn(own, key) || !isField(key))
}

function standIn<T extends object>(target: T, own: Own, keeps: (key: PropertyKey) => boolean): T {
  const kept: Record<PropertyKey, unknown> = Object.create(null)
  const holderOf = (key: PropertyKey): object => (key in kept || keeps(key) ? kept : target)
  const self: T = new Proxy(target, {
    get(_target, key) {
      if (key in kept) return Reflect.get(kept, key, self)
      return Object.hasOwn(own, key) ? own[key] : member(target, key, self)
    },
    // An object that inherits from the view gets a property of its own.
    set: (_target, key, value, receiver) =>
      receiver === self ? Reflect.set(holderOf(key), key, value) : Reflect.set({}, key, value, receiver),
    defineProperty: (_target, key, property) =>
      Reflect.defineProperty(holderOf(key), key, keeps(key) ? { configurable: true, ...property } : property),
    getOwnPropertyDescriptor(_target, key) {
      if (key in kept) return Reflect.getOwnPropertyDescriptor(kept, key)
      if (Object.hasOwn(own, key)) return { value: own[key], writable: true, configurable: true }
      return Reflect.getOwnPropertyDescriptor(target, key)
    },
    deleteProperty: (_target, key) => Reflect.deleteProperty(holderOf(key), key),
    has: (_target, key) => key in kept || key in target,
  })
  return self
}

/** A property of `target`, as its view `self` has it. */
function member(target: object, key: PropertyKey, self: object): unknown {
  const value = read(target, key, self)
  if (value === target) return self
  // An object such as a repository may hold the raw connection.
  if (typeof value === 'object') noteHelperCall(ambientTransaction(), target)
  if (typeof value !== 'function' || key === 'constructor' || isClass(value)) return value
  if (LISTENING.has(key)) return (event: unknown, listener: Method) => listen(target, key, self, event, listener)
  return (...args: unknown[]) => {
    if (!(key in EventEmitter.prototype)) noteHelperCall(ambientTransaction(), target)
    const call = (): unknown => Reflect.apply(value, needsTarget(key, value) ? target : self, args)
    const result = isRawHelper(target, key, value) ? callRawHelper(target, self, call) : call()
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

/** If such a method sends a statement, `ConnectionWatch` or `watchRawPool` sees it. */
function needsTarget(key: PropertyKey, method: object): boolean {
  return key in EventEmitter.prototype || STATEFUL.test(String(key)) || PRIVATE_FIELD.test(String(method))
}

function isRawHelper(target: object, key: PropertyKey, method: object): boolean {
  if (key in EventEmitter.prototype) return false
  return needsTarget(key, method) || (Object.hasOwn(target, key) && MAY_BE_BOUND.test(String(method)))
}

function listen(target: object, key: PropertyKey, self: object, event: unknown, listener: Method): object {
  const emitter = target as Record<string, Method>
  // A notice is a part of a statement's answer, so the calls of its listener belong to the transaction.
  const tx = event === 'notice' ? ambientTransaction() : undefined
  const bound = (...args: unknown[]): unknown => {
    if (key === 'once' || key === 'prependOnceListener') emitter.removeListener!(event, bound)
    const call = (): unknown => listener.apply(self, args)
    return tx?.isStrict === true && tx.transaction !== undefined ? calledWithin(tx, call) : call()
  }
  // The property `listener` lets `removeListener` find the wrapper. The emitter itself rejects a non-function.
  emitter[LISTENING.get(key)!]!(event, typeof listener === 'function' ? Object.assign(bound, { listener }) : listener)
  return self
}

function isClass(value: object): boolean {
  return Object.getOwnPropertyDescriptor(value, 'prototype')?.writable === false
}
