import { AsyncLocalStorage } from 'node:async_hooks'
import type { Txid } from '../../../base/index.ts'
import type { AmbientTransaction } from './ambient-transaction.ts'
import { bindBluebird } from './bluebird-internals.ts'
import { interceptUnhandled, type UnhandledListener } from './unhandled-rejections.ts'

/**
 * `outside` was requested explicitly. Unlike the absence of a transaction, it also applies to queries that are sent
 * later.
 */
type Ambience = AmbientTransaction | 'outside'

/**
 * One for the whole process, even if it has two copies of this package (two versions, or one imported and one
 * required). If each copy had its own, a query through one copy would not see the transaction of the other, and would
 * commit by itself. The number is the version of the interface `AmbientTransaction`.
 */
const KEY = Symbol.for('concordat.ambient.1')
const shared = globalThis as { [KEY]?: AsyncLocalStorage<Ambience | undefined> }
shared[KEY] ??= new AsyncLocalStorage()
const storage = shared[KEY]

/** What surrounds the code in `outside()`. */
interface Surroundings {
  /** The outermost transaction. */
  readonly txid?: Txid | undefined
  readonly onUnhandled?: UnhandledListener | undefined
}

/** An AsyncLocalStorage costs nothing until it is used. */
const outermost = new AsyncLocalStorage<Surroundings>()

/**
 * The outermost transaction around the `outside()` in which this code runs: that transaction waits for the work there,
 * and keeps its sessions meanwhile.
 */
export function surroundingTxid(): Txid | undefined {
  return outermost.getStore()?.txid
}

/** The context of this call: a transaction (perhaps an ended one), `outside`, or nothing. */
export function ambience(): Ambience | undefined {
  return storage.getStore()
}

/**
 * The transaction around this call, even if it has ended: then it refuses the call, so that nothing runs outside by
 * accident.
 */
export function ambientTransaction(): AmbientTransaction | undefined {
  const found = storage.getStore()
  return found === 'outside' ? undefined : found
}

/** Runs `work` within `transaction`. */
export function within<T>(transaction: AmbientTransaction, work: () => T | PromiseLike<T>): Promise<T> {
  followProcess()
  return storage.run(transaction, () => started(work))
}

/** Calls `work` within `transaction` without further handling, for code that continues in a callback. */
export function calledWithin<T>(transaction: AmbientTransaction, work: () => T): T {
  followProcess()
  return storage.run(transaction, work)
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
  const txid = surroundingTxid() ?? ambientTransaction()?.txid
  return outermost.run({ ...outermost.getStore(), txid }, () => storage.run('outside', () => started(work)))
}

/**
 * As `outside`. `onUnhandled` receives rejections in `work` that no code handles, and that belong to no transaction.
 */
export function supervised<T>(onUnhandled: UnhandledListener, work: () => T | PromiseLike<T>): Promise<T> {
  followProcess()
  return outermost.run({ ...outermost.getStore(), onUnhandled }, () => outside(work))
}

/** Only the first call has an effect. A process that never begins a transaction stays unchanged. */
function followProcess(): void {
  interceptUnhandled(unhandledHere)
  bindBluebird(detached)
}

/** The `unhandledRejection` event runs in the context in which its promise was created. */
function unhandledHere(reason: unknown): (() => void) | undefined {
  return ambientTransaction()?.unhandled?.(reason) ?? outermost.getStore()?.onUnhandled?.(reason)
}

/**
 * Calls `work` without the surrounding transaction, for things that outlive it: a connection that is opened now keeps
 * the present context for its whole life.
 */
export function detached<T>(work: () => T): T {
  return storage.run(undefined, work)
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
