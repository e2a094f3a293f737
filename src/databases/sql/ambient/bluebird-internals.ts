// P10: Bluebird runs the callbacks of all callers from one queue, in the async context of whoever woke it. A statement would join that
// caller's transaction. Its option `asyncHooks` is not enough: a lazy query that a callback returns is still sent from the queue.
import { AsyncResource } from 'node:async_hooks'
import { subscribe } from 'node:diagnostics_channel'
import { Module } from 'node:module'
import { warnOfMissingMember } from '../warn-once.ts'

type Method = (this: unknown, ...args: unknown[]) => unknown
type Members<Name extends string> = Record<Name, Method>

/** The private members of Bluebird 3. */
interface Bluebird {
  readonly prototype: Members<'_then' | '_proxy' | '_settlePromise'>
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
  const { _then, _proxy, _settlePromise } = prototype ?? {}
  const invoke = queue?.invoke
  if (![_then, _proxy, _settlePromise, invoke].every((method) => typeof method === 'function'))
    return warnOfMissingMember('Bluebird', 'queries that its callbacks send')

  const contexts = new WeakMap<object, AsyncResource>()
  const remember = (promise: unknown, receiver: unknown): void => {
    const key = subscriptionOf(promise, receiver)
    if (key !== undefined) contexts.set(key, new AsyncResource('Bluebird'))
  }
  prototype._then = function (...args) {
    const promise = _then.apply(this, args)
    remember(promise, args[3])
    return promise
  }
  prototype._proxy = function (...args) {
    remember(undefined, args[0])
    return _proxy.apply(this, args)
  }
  prototype._settlePromise = function (...args) {
    const context = contexts.get(subscriptionOf(args[0], args[2])!)
    const settle = (): unknown => _settlePromise.apply(this, args)
    return context === undefined ? detach(settle) : context.runInAsyncScope(settle)
  }
  queue.invoke = function (task, ...args) {
    return invoke.call(this, AsyncResource.bind(task as Method), ...args)
  }
}

/** The derived promise identifies a subscription. Collections, coroutines and `asCallback()` have only a receiver. */
function subscriptionOf(promise: unknown, receiver: unknown): object | undefined {
  return [promise, receiver].find((each): each is object => typeof each === 'object' && each !== null)
}
