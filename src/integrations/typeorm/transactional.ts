// All private members of typeorm-transactional that Concordat uses are in this file. Tested with 0.5.
import { AsyncLocalStorage } from 'node:async_hooks'
import { toError } from '../../base/index.ts'
import { afterCommit, afterRollback } from '../../client/index.ts'
import {
  type AmbientTransaction,
  ambientTransaction,
  DriverMissingError,
  refuseUnsafe,
} from '../../databases/sql/index.ts'

/** What `initializeTransactionalContext()` returns. */
export interface TransactionalContext {
  /** Reads a value of the async context. */
  get(key: string): unknown
  /** Sets one. */
  set(key: string, value: unknown): void
  /** Calls a function in a new async context. */
  run<T>(callback: () => Promise<T>): Promise<T>
}

/** The property in which `addTransactionalDataSource` stores a name. With `/` and that name, the key of the open transaction. */
const NAME = '@transactional/data-source'
/** The key of the emitter of hooks. */
const HOOKS = '@transactional/hook'

interface Source {
  readonly isInitialized: boolean
  readonly [NAME]?: string
}

const sources = new Set<Source>()
const joined = new WeakSet<TransactionalContext>()
let isJoined = false

/** The transaction in which a method of the library is running. */
const inMethodOf = new AsyncLocalStorage<AmbientTransaction>()

/** Records a DataSource that is a participant. */
export function noteDataSource(source: Source): void {
  for (const each of sources) if (!each.isInitialized) sources.delete(each)
  sources.add(source)
}

/** @throws UnsafeCallError if the library would run its hooks early, and make savepoints of independent transactions */
export function assertTransactionalJoined(tx: AmbientTransaction, source: Source): void {
  if (isJoined || source[NAME] === undefined) return
  throw refuseUnsafe(
    tx,
    'this DataSource is used with typeorm-transactional; call joinTransactional(initializeTransactionalContext()) at startup',
  )
}

/**
 * Makes typeorm-transactional treat a Concordat transaction as its current one. Methods join it, and their hooks wait for its outcome.
 * Propagations that would leave it are refused. Elsewhere the library works as before.
 *
 * @throws DriverMissingError
 * @example
 * import { joinTransactional } from 'concordat/typeorm'
 * import { initializeTransactionalContext, StorageDriver } from 'typeorm-transactional'
 *
 * joinTransactional(initializeTransactionalContext({ storageDriver: StorageDriver.AUTO }))
 */
export function joinTransactional(context: TransactionalContext): void {
  if (![context?.get, context?.set, context?.run].every((method) => typeof method === 'function'))
    throw new DriverMissingError(
      'joinTransactional() needs the result of initializeTransactionalContext() of typeorm-transactional 0.5.',
    )
  if (joined.has(context)) return
  joined.add(context)
  isJoined = true
  const own = { get: context.get.bind(context), set: context.set.bind(context), run: context.run.bind(context) }
  // A method asks for the current transaction as its first step. Repositories ask with the same key, and must get no answer.
  let isEntering = false

  context.run = (callback) => {
    const tx = ambientTransaction()
    if (tx === undefined) return own.run(callback)
    isEntering = true
    try {
      return inMethodOf.getStore() === tx ? callback() : inMethodOf.run(tx, callback).catch(abort(tx))
    } finally {
      isEntering = false
    }
  }
  context.get = (key) => {
    const tx = ambientTransaction()
    if (tx === undefined) return own.get(key)
    if (key === HOOKS) return { once: (event: string, hook: HookOfLibrary) => register(tx, event, hook) }
    if (!isEntering) return own.get(key)
    isEntering = false
    if ([...sources].some((source) => key === `${NAME}/${source[NAME]}`)) return tx
    throw refuseUnsafe(
      tx,
      `the DataSource "${key.slice(NAME.length + 1)}" of typeorm-transactional is not a participant; pass it to typeorm(), or call ` +
        'the method in outside()',
    )
  }
  // A method that joins sets nothing.
  context.set = (key, value) => {
    const tx = ambientTransaction()
    if (tx === undefined) return own.set(key, value)
    throw refuseUnsafe(
      tx,
      'a method of typeorm-transactional with the propagation REQUIRES_NEW, NESTED or NOT_SUPPORTED would leave the transaction; ' +
        'call it in outside(), or use dataSource.transaction() for a savepoint',
    )
  }
}

/** The outermost method has no savepoint, so only an abort undoes its writes. Spring marks the transaction rollback-only likewise. */
function abort(tx: AmbientTransaction): (thrown: unknown) => never {
  return (thrown) => {
    tx.abortWith?.(toError(thrown))
    throw thrown
  }
}

type HookOfLibrary = (error?: Error) => unknown

function register({ txid }: AmbientTransaction, event: string, hook: HookOfLibrary): void {
  if (event !== 'rollback') afterCommit(() => hook())
  if (event !== 'commit') afterRollback(() => hook(new Error(`the work in transaction ${txid} was rolled back`)))
}
