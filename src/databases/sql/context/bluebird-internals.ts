// P10: Bluebird runs the callbacks of all callers from one queue, in the async context of whoever woke it. A statement would join that
// caller's transaction. Its option `asyncHooks` is not enough: a lazy query that a callback returns is still sent from the queue.
//
// A module may keep a copy from `getNewLibraryCopy()` to itself, as request-promise does. Such a copy shares two modules with its
// original: the queue's class reveals the copy when it first queues a task, and `util.js` sees the callbacks that it takes until then.
import { AsyncResource } from 'node:async_hooks'
import { warnOnce } from '../warn-once.ts'
import { watchModules } from './module-watch.ts'

type Method = (this: unknown, ...args: unknown[]) => unknown
type Members<Name extends string> = Record<Name, Method>

const METHODS = [
  '_then',
  '_proxy',
  '_settlePromise',
  '_settlePromises',
  '_ensurePossibleRejectionHandled',
  '_notifyUnhandledRejection',
] as const

const QUEUE_METHODS = ['invoke', 'settlePromises'] as const

type Queue = Members<(typeof QUEUE_METHODS)[number]>

/** The private members of Bluebird 3. */
interface Bluebird {
  readonly prototype: Members<(typeof METHODS)[number]>
  readonly _async: Queue
}

/** Calls `work` in some async context. */
type Run = (work: () => unknown) => unknown

/** Two copies of this package share it. */
const IS_BOUND = Symbol.for('concordat.bluebird.1')

/** Where each subscription was made. The key is from `subscriptionOf`, or a callback from `bindCallbacks`. */
const contexts = new WeakMap<object, AsyncResource>()
/** Calls its work outside of any transaction. Defined from the first transaction on. */
let detach: Run | undefined
/** The context of the running `_then`. With a synchronous scheduler, its callback runs before it returns. */
let subscribing: AsyncResource | undefined

/** Makes each copy of Bluebird keep the async context, as native promises do. */
export function bindBluebird(detached: Run): void {
  if (detach !== undefined) return
  detach = detached
  watchModules((exported) => {
    const has = (name: string): boolean => Object.hasOwn(Object(exported), name)
    const prototype: unknown = has('prototype') && Object(exported).prototype
    if (has('hasLongStackTraces') && hasMethods(prototype, ['then'])) bindLibrary(exported as Bluebird, detached)
    if (has('firstLineError') && hasMethods(prototype, QUEUE_METHODS)) bindQueue(prototype)
    if (has('errorObj') && hasMethods(exported, ['contextBind'])) bindCallbacks(exported)
  })
}

/** Like any library that batches several callers' work. A refusal would stop every program that has it among its dependencies. */
function warnOfUnknown(calls: string): void {
  warnOnce(
    `With this version of Bluebird, a transaction cannot include ${calls}. Avoid such calls in transactions, or use a tested version.`,
  )
}

function hasMethods<Name extends string>(target: unknown, names: readonly Name[]): target is Members<Name> {
  return names.every((name) => typeof Object(target)[name] === 'function')
}

function isFirstVisit(target: object): boolean {
  return !(IS_BOUND in target) && Reflect.defineProperty(target, IS_BOUND, { value: true })
}

/** @param runUnseen runs a coroutine or a collection that has subscribed before this call */
function bindLibrary(library: Bluebird, runUnseen: Run): void {
  if (!isFirstVisit(library)) return
  const { prototype, _async: queue } = library
  if (!hasMethods(prototype, METHODS) || !hasMethods(queue, QUEUE_METHODS))
    return warnOfUnknown('queries that its callbacks send')
  bindSubscriptions(prototype, runUnseen)
  bindRejections(prototype)
  bindQueue(Object.getPrototypeOf(queue))
}

/** No code outside the copy has seen its coroutines subscribe, so they continue in the context that settles their promise. */
function bindPrivateCopy(library: Bluebird): void {
  // Bluebird 3.6 added it, together with `contextBind`.
  if (!('_getContext' in library)) warnOfUnknown('queries from the first callbacks of a private copy')
  bindLibrary(library, (work) => work())
}

/** A task runs in the context in which it was queued. Its receiver is a promise, or has one. */
function bindQueue(prototype: Queue): void {
  if (!isFirstVisit(prototype)) return
  const { invoke } = prototype
  prototype.invoke = function (task, receiver, argument) {
    const library = (Object(receiver)._promise ?? Object(receiver)).constructor
    if (library._async === this && !(IS_BOUND in library)) bindPrivateCopy(library)
    const context = capture()
    return invoke.call(this, () => context.runInAsyncScope(task as Method, receiver, argument))
  }
  prototype.settlePromises = function (promise) {
    return (this as Queue).invoke((promise as Bluebird['prototype'])._settlePromises, promise)
  }
}

/** A subscriber runs in the context in which it has subscribed. */
function bindSubscriptions(prototype: Bluebird['prototype'], runUnseen: Run): void {
  const { _then, _proxy, _settlePromise } = prototype
  prototype._then = function (onFulfilled, onRejected, unused, given, data) {
    // `using()` subscribes with nothing that could identify the subscription.
    const receiver = data === null ? (given ?? {}) : given
    const context = capture()
    subscribing = context
    try {
      const promise = _then.call(this, onFulfilled, onRejected, unused, receiver, unshared(data))
      contexts.set(subscriptionOf(promise, receiver), context)
      return promise
    } finally {
      subscribing = undefined
    }
  }
  prototype._proxy = function (receiver, index) {
    contexts.set(receiver as object, capture())
    return _proxy.call(this, receiver, index)
  }
  prototype._settlePromise = function (promise, handler, receiver, value) {
    const context = contexts.get(subscriptionOf(promise, receiver)) ?? contexts.get(handler as object) ?? subscribing
    subscribing = undefined
    if (context !== undefined) return context.runInAsyncScope(_settlePromise, this, promise, handler, receiver, value)
    // An unknown callback is from before the first transaction.
    const run = handler === undefined ? runUnseen : detach!
    return run(() => _settlePromise.call(this, promise, handler, receiver, value))
  }
}

/** For a copy that is not known yet. Timers and promisified functions call its callbacks without the queue. */
function bindCallbacks(util: Members<'contextBind'>): void {
  if (!isFirstVisit(util)) return
  const { contextBind } = util
  util.contextBind = (own, given) => {
    const callback = contextBind(own, given)
    // Bluebird passes `null` when it moves a subscription to another promise, and compares `reflectHandler` by identity.
    if (subscribing || own === null || typeof callback !== 'function' || callback.name === 'reflectHandler')
      return callback
    const context = capture()
    const bound: Method = function (...args) {
      return sentIn(context, context.runInAsyncScope(callback as Method, this, ...args))
    }
    contexts.set(bound, context)
    return bound
  }
}

/** A lazy query takes its context from the caller of its `then`. Bluebird's own promises, which have `_promise0`, need no wrapper. */
function sentIn(context: AsyncResource, value: unknown): unknown {
  const { then } = Object(value)
  if (typeof then !== 'function' || Object.hasOwn(value as object, '_promise0')) return value
  // biome-ignore lint/suspicious/noThenProperty: it stands in for a thenable
  return { then: context.bind(then.bind(value)) }
}

/** Bluebird reports all unhandled rejections from one timer, and each must fail its own transaction. */
function bindRejections(prototype: Bluebird['prototype']): void {
  const { _ensurePossibleRejectionHandled: suspect, _notifyUnhandledRejection: report } = prototype
  const origins = new WeakMap<object, AsyncResource>()
  prototype._ensurePossibleRejectionHandled = function () {
    origins.set(this as object, capture())
    return suspect.call(this)
  }
  prototype._notifyUnhandledRejection = function () {
    return (origins.get(this as object) ?? capture()).runInAsyncScope(report, this)
  }
}

function capture(): AsyncResource {
  return new AsyncResource('Bluebird')
}

/** The derived promise, or what takes its place, identifies a subscription. Collections and coroutines have only a receiver. */
function subscriptionOf(promise: unknown, receiver: unknown): object {
  return (Object(promise) === promise ? promise : Object(receiver)) as object
}

/** `asCallback()` passes its callback in the place of the derived promise, and several callers may use one function. */
function unshared(data: unknown): unknown {
  if (typeof data !== 'function') return data
  return function (this: unknown, ...args: unknown[]): unknown {
    return data.apply(this, args)
  }
}
