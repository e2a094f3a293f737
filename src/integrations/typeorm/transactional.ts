import { toError } from '../../base/index.ts'
import { afterCommit, afterRollback, runJoined } from '../../client/index.ts'
import {
  type AmbientTransaction,
  ambientTransaction,
  framesOf,
  ISOLATION_LEVELS,
  inFrame,
  LEVEL_OPTION,
  refuse,
} from '../../databases/sql/index.ts'
import { asTransaction, type Runner } from './internals.ts'
import { assertSupported, HOOKS, keyOf, levelOf, nameIn, nameOf, type Wrapper } from './transactional-internals.ts'

/** What `initializeTransactionalContext()` returns. */
export interface TransactionalContext {
  /** Reads a value of the async context. */
  get(key: string): unknown
  /** Sets one. */
  set(key: string, value: unknown): void
  /** Calls a function in a new async context. */
  run<T>(callback: () => Promise<T>): Promise<T>
}

interface Source {
  readonly isInitialized: boolean
  readonly options: { readonly type: string; readonly isolationLevel?: string }
  createQueryRunner(): Runner
}

/** The frame of the outermost method for a DataSource, within a transaction or a nested one. All repositories use its query runner. */
class Outermost {
  readonly key: string
  /** The nested transaction, or else the attempt. */
  readonly level: object
  readonly runner: Runner

  constructor(key: string, level: object, runner: Runner) {
    this.key = key
    this.level = level
    this.runner = runner
  }
}

/** The participants, with their names. */
const sources = new Map<Source, string>()
const joined = new WeakSet<TransactionalContext>()
let isJoined = false
/** Counts the refused propagations. */
let refusals = 0

/** Records a DataSource that is a participant. */
export function noteDataSource(source: Source, name: string): void {
  for (const each of sources.keys()) if (!each.isInitialized) sources.delete(each)
  sources.set(source, name)
}

/** @throws UnsafeCallError if the library would run its hooks early, and make savepoints of independent transactions */
export function assertTransactionalJoined(tx: AmbientTransaction, source: Source): void {
  if (isJoined || nameOf(source) === undefined) return
  throw refuse(
    'this DataSource is used with typeorm-transactional; call joinTransactional(initializeTransactionalContext()) at startup',
    tx,
  )
}

/**
 * Makes typeorm-transactional treat a Concordat transaction as its current one. Methods join it, and their hooks wait for its outcome.
 * Propagations that would leave it, and stricter isolation levels, are refused. Elsewhere the library works as before.
 *
 * @throws DriverMissingError
 * @example
 * import { joinTransactional } from 'concordat/typeorm'
 * import { initializeTransactionalContext, StorageDriver } from 'typeorm-transactional'
 *
 * joinTransactional(initializeTransactionalContext({ storageDriver: StorageDriver.AUTO }))
 */
export function joinTransactional(context: TransactionalContext): void {
  assertSupported(context)
  if (joined.has(context)) return
  joined.add(context)
  isJoined = true
  const own = { get: context.get.bind(context), set: context.set.bind(context), run: context.run.bind(context) }
  const prototype = Object.getPrototypeOf(context)
  // Repositories ask for the current transaction only if this is true.
  const isActive = (): boolean => framesOf(Outermost).length > 0 || Reflect.get(prototype, 'active', context)
  Object.defineProperty(context, 'active', { configurable: true, get: isActive })

  context.run = (wrapper) => {
    const tx = ambientTransaction()
    return tx === undefined ? own.run(wrapper) : join(tx, context, wrapper)
  }
  context.get = (key) => {
    const tx = ambientTransaction()
    if (tx === undefined) return own.get(key)
    if (key === HOOKS) return { once: (event: string, hook: HookOfLibrary) => register(tx, event, hook) }
    return own.get(key) ?? outermostOf(tx, key)?.runner.manager
  }
  // A method that joins sets nothing.
  context.set = (key, value) => {
    const tx = ambientTransaction()
    if (tx === undefined) return own.set(key, value)
    throw refuseLeaving(tx)
  }
}

function outermostOf(tx: AmbientTransaction, key: string): Outermost | undefined {
  const level = tx.scope ?? tx
  return framesOf(Outermost).find((each) => each.key === key && each.level === level && each.runner.isTransactionActive)
}

async function join<T>(tx: AmbientTransaction, context: TransactionalContext, wrapper: Wrapper<T>): Promise<T> {
  const key = keyOf(context, wrapper)
  // Instead of joining, the wrapper is about to open a transaction.
  if (key === undefined) throw refuseLeaving(tx)
  const source = [...sources.keys()].find((each) => nameOf(each) === nameIn(key))
  if (source === undefined) {
    const what = `the DataSource "${nameIn(key)}" of typeorm-transactional is not a participant`
    throw refuse(`${what}; pass it to typeorm(), or call the method in outside()`, tx)
  }
  const call = (): Promise<T> => callJoined(tx, source, context, wrapper)
  if (outermostOf(tx, key) !== undefined) return call()

  const runner = source.createQueryRunner()
  const frame = new Outermost(key, tx.scope ?? tx, runner)
  const work = (): Promise<T> => inFrame(frame, () => asTransaction(runner, call))
  // Only the rollback of what surrounds the method undoes its writes. Spring marks the transaction rollback-only likewise.
  if (tx.scope !== undefined) return runJoined('a method of typeorm-transactional', work)
  return work().catch((thrown) => {
    tx.abortWith(toError(thrown))
    throw thrown
  })
}

function callJoined<T>(
  tx: AmbientTransaction,
  source: Source,
  context: TransactionalContext,
  wrapper: Wrapper<T>,
): Promise<T> {
  const before = refusals
  const result = wrapper()
  if (refusals !== before) return result
  const asked = levelOf(context, wrapper, source)?.toLowerCase()
  // No database defaults to a weaker level.
  const level = tx.isolationOf(sources.get(source)!) ?? 'read committed'
  const levels: readonly unknown[] = ISOLATION_LEVELS
  if (levels.indexOf(asked === 'unknown' ? 'serializable' : asked) <= levels.indexOf(level)) return result
  const reason =
    asked === 'unknown'
      ? 'the isolationLevel of a method of typeorm-transactional cannot be read in this build; exclude that library from the bundle'
      : `a method of typeorm-transactional needs the isolation level ${asked}, which its transaction did not ask for; ${LEVEL_OPTION}`
  const refusal = refuse(reason, tx)
  return result.finally(() => Promise.reject(refusal))
}

function refuseLeaving(tx: AmbientTransaction): Error {
  refusals += 1
  return refuse(
    'a method of typeorm-transactional with the propagation REQUIRES_NEW, NESTED or NOT_SUPPORTED would leave the transaction; ' +
      'call it in outside(), or use dataSource.transaction() for a savepoint',
    tx,
  )
}

type HookOfLibrary = (error?: Error) => unknown

function register({ txid }: AmbientTransaction, event: string, hook: HookOfLibrary): void {
  if (event !== 'rollback') afterCommit(() => hook())
  if (event !== 'commit') afterRollback(() => hook(new Error(`the work in transaction ${txid} was rolled back`)))
}
