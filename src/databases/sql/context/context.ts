import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import { ConfigError, type Txid } from '../../../base/index.ts'
import type { AmbientTransaction } from './ambient-transaction.ts'
import { bindBluebird } from './bluebird-internals.ts'
import { interceptUnhandled, type UnhandledListener } from './unhandled-rejections.ts'

/** A part of the application's code, such as the callback of a nested transaction. Its class says what the part is for. */
export type Frame = object

interface Frames {
  readonly frame: Frame
  readonly outer: Frames | undefined
}

/** All that Concordat keeps in the async context. */
interface Context {
  /** `outside` was requested explicitly. Unlike the absence of a transaction, it also applies to queries that are sent later. */
  readonly attempt: AmbientTransaction | 'outside' | undefined
  /** Innermost first. They may belong to several transactions. */
  readonly frames: Frames | undefined
  /** See `surroundingTxid`. */
  readonly surrounding: Txid | undefined
  readonly onUnhandled: UnhandledListener | undefined
}

const NOTHING: Context = { attempt: undefined, frames: undefined, surrounding: undefined, onUnhandled: undefined }

/** The version of `Context` and of the objects in it. */
const FORMAT = 'concordat.context.2'

/**
 * One for the whole process, even if a bundler or a reload has made several copies of this package. If each copy had its own, a query
 * through one copy would not see the transaction of another, and would commit by itself.
 */
const KEY = Symbol.for('concordat.ambient.1')
const shared = globalThis as { [KEY]?: AsyncLocalStorage<Context> & { readonly format?: string } }
shared[KEY] ??= Object.assign(new AsyncLocalStorage<Context>(), { format: FORMAT })
const storage = shared[KEY]
if (storage.format !== FORMAT)
  throw new ConfigError('this process has loaded two versions of concordat; run "npm ls concordat", and keep one')

function context(): Context {
  return storage.getStore() ?? NOTHING
}

/**
 * The outermost transaction around the `outside()` in which this code runs: that transaction waits for the work there,
 * and keeps its sessions meanwhile.
 */
export function surroundingTxid(): Txid | undefined {
  return context().surrounding
}

/** The context of this call: a transaction (perhaps an ended one), `outside`, or nothing. */
export function ambience(): Context['attempt'] {
  return context().attempt
}

/**
 * The transaction around this call, even if it has ended: then it refuses the call, so that nothing runs outside by
 * accident.
 */
export function ambientTransaction(): AmbientTransaction | undefined {
  const { attempt } = context()
  return attempt === 'outside' ? undefined : attempt
}

/** Runs `work` within `transaction`. */
export function within<T>(transaction: AmbientTransaction, work: () => T | PromiseLike<T>): Promise<T> {
  return calledWithin(transaction, () => started(work))
}

/** Calls `work` within `transaction` without further handling, for code that continues in a callback. */
export function calledWithin<T>(transaction: AmbientTransaction, work: () => T): T {
  followProcess()
  return storage.run({ ...context(), attempt: transaction }, work)
}

/** Calls `work` in a new frame. All code that it starts stays in that frame, also after it has returned. */
export function inFrame<T>(frame: Frame, work: () => T): T {
  const around = context()
  return storage.run({ ...around, frames: { frame, outer: around.frames } }, work)
}

/** The frames of one class around the calling code, innermost first. */
export function framesOf<F extends Frame>(kind: abstract new (...args: never[]) => F): readonly F[] {
  const found: F[] = []
  for (let each = context().frames; each !== undefined; each = each.outer) {
    if (each.frame instanceof kind) found.push(each.frame)
  }
  return found
}

/**
 * Runs `work` outside of any transaction: plain calls of a resource commit by themselves, and their work stays if the
 * surrounding transaction is rolled back. For example for an audit log.
 * @returns what `work` returns; a query that is only sent when it is awaited (Knex, Drizzle, postgres.js) is sent here
 * @example
 * import { outside } from 'concordat'
 *
 * await concordat.transaction(async () => {
 *   await outside(() => flights.query('insert into audit (event) values ($1)', ['booking attempted']))
 *   await flights.query('insert into seats values ($1, $2)', [7, 'Ann'])
 * })
 */
export function outside<T>(work: () => T | PromiseLike<T>): Promise<T> {
  const surrounding = surroundingTxid() ?? ambientTransaction()?.txid
  return storage.run({ ...context(), attempt: 'outside', surrounding }, () => started(work))
}

/**
 * As `outside`. `onUnhandled` receives rejections in `work` that no code handles, and that belong to no transaction.
 */
export function supervised<T>(onUnhandled: UnhandledListener, work: () => T | PromiseLike<T>): Promise<T> {
  followProcess()
  return storage.run({ ...context(), onUnhandled }, () => outside(work))
}

/** Only the first call has an effect. A process that never begins a transaction stays unchanged. */
function followProcess(): void {
  interceptUnhandled(unhandledHere)
  bindBluebird(detached)
}

/** The `unhandledRejection` event runs in the context in which its promise was created. */
function unhandledHere(reason: unknown): (() => void) | undefined {
  return ambientTransaction()?.unhandled(reason) ?? context().onUnhandled?.(reason)
}

/**
 * Calls `work` without the surrounding transaction, for things that outlive it: a connection that is opened now keeps
 * the present context for its whole life.
 */
export function detached<T>(work: () => T): T {
  const around = context()
  return around.attempt === undefined ? work() : storage.run({ ...around, attempt: undefined }, work)
}

/**
 * Binds `work` to the application's present async context, such as its current tenant. The transaction and the frames are those of the
 * later caller.
 */
export function bindToApplication<T>(work: () => T | PromiseLike<T>): () => Promise<T> {
  const resource = new AsyncResource('concordat.hook')
  return () => {
    const own = context()
    return resource.runInAsyncScope(() => storage.run(own, () => started(work)))
  }
}

/** Also sends what `work` returns, because a lazy query takes its context from the caller of its `then`. */
function started<T>(work: () => T | PromiseLike<T>): Promise<T> {
  try {
    const value = work()
    if (!isThenable(value)) return Promise.resolve(value)
    if (value.then === Promise.prototype.then) return value as Promise<T>
    return new Promise((resolve, reject) => void value.then(resolve, reject))
  } catch (error) {
    return Promise.reject(error)
  }
}

function isThenable<T>(value: T | PromiseLike<T>): value is PromiseLike<T> {
  return typeof (value as { then?: unknown } | null | undefined)?.then === 'function'
}
