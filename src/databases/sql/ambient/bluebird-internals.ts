// P10: Bluebird runs the callbacks of all callers from one queue, in the async context of whoever woke it. A statement would join that
// caller's transaction. Its option `asyncHooks` is not enough: a lazy query that a callback returns is still sent from the queue.
import { AsyncResource } from 'node:async_hooks'
import { subscribe } from 'node:diagnostics_channel'
import { Module } from 'node:module'
import { warnOfMissingMember } from '../warn-once.ts'

type Method = (this: unknown, ...args: unknown[]) => unknown
type Members<Name extends string> = Record<Name, Method>

const METHODS = [
  '_then',
  '_proxy',
  '_settlePromise',
  '_ensurePossibleRejectionHandled',
  '_notifyUnhandledRejection',
] as const

/** The private members of Bluebird 3. */
interface Bluebird {
  readonly prototype: Members<(typeof METHODS)[number]>
  readonly _async: Members<'invoke'>
}

/** Calls `work` outside of any transaction. */
type Detach = (work: () => unknown) => unknown

const ENTRY = /(?:^|[\\/])bluebird(?:[\\/]js[\\/]\w+[\\/]bluebird(?:\.js)?)?$/
/** Two copies of this package share it. */
const IS_BOUND = Symbol.for('concordat.bluebird.1')

let isWatching = false

/** Makes each copy of Bluebird keep the async context, as native promises do. Node.js 20 does not report a copy that is loaded later. */
export function bindBluebird(detach: Detach): void {
  if (isWatching) return
  isWatching = true
  subscribe('tracing:module.require:end', (event) => {
    const { id, result } = event as { readonly id: string; readonly result?: unknown }
    if (ENTRY.test(id)) bind(result, detach)
  })
  for (const [path, exported] of loadedModules()) if (ENTRY.test(path)) bind(exported, detach)
}

function loadedModules(): (readonly [path: string, exported: unknown])[] {
  try {
    return Object.entries(Module.createRequire(process.execPath).cache).map(([path, each]) => [path, each?.exports])
  } catch {
    // Test runners and other runtimes have their own loaders.
    return []
  }
}

function bind(library: unknown, detach: Detach): void {
  if (typeof library !== 'function' || IS_BOUND in library) return
  Object.defineProperty(library, IS_BOUND, { value: true })
  const { prototype, _async: queue } = library as unknown as Bluebird
  const methods = [queue?.invoke, ...METHODS.map((name) => prototype?.[name])]
  if (!methods.every((method) => typeof method === 'function'))
    return warnOfMissingMember('Bluebird', 'queries that its callbacks send')
  bindSubscriptions(prototype, detach)
  bindRejections(prototype)
  const { invoke } = queue
  queue.invoke = function (task, receiver, argument) {
    const context = capture()
    return invoke.call(this, () => context.runInAsyncScope(task as Method, receiver, argument))
  }
}

/** A subscriber runs in the context in which it has subscribed. */
function bindSubscriptions(prototype: Bluebird['prototype'], detach: Detach): void {
  const { _then, _proxy, _settlePromise } = prototype
  const contexts = new WeakMap<object, AsyncResource>()
  prototype._then = function (onFulfilled, onRejected, unused, receiver, data) {
    const promise = _then.call(this, onFulfilled, onRejected, unused, receiver, unshared(data))
    contexts.set(subscriptionOf(promise, receiver), capture())
    return promise
  }
  prototype._proxy = function (receiver, index) {
    contexts.set(receiver as object, capture())
    return _proxy.call(this, receiver, index)
  }
  prototype._settlePromise = function (promise, handler, receiver, value) {
    const context = contexts.get(subscriptionOf(promise, receiver))
    return context === undefined
      ? detach(() => _settlePromise.call(this, promise, handler, receiver, value))
      : context.runInAsyncScope(_settlePromise, this, promise, handler, receiver, value)
  }
}

/** Bluebird reports all unhandled rejections from one timer, and each must fail its own transaction. */
function bindRejections(prototype: Bluebird['prototype']): void {
  const { _ensurePossibleRejectionHandled: suspect, _notifyUnhandledRejection: report } = prototype
  const contexts = new WeakMap<object, AsyncResource>()
  prototype._ensurePossibleRejectionHandled = function () {
    contexts.set(this as object, capture())
    return suspect.call(this)
  }
  prototype._notifyUnhandledRejection = function () {
    return (contexts.get(this as object) ?? capture()).runInAsyncScope(report, this)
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
