// Every private member of TypeORM that Concordat uses. Tested with 1.1.
import {
  type AmbientTransaction,
  ambientTransaction,
  DriverMissingError,
  interceptMethods,
  LENDABLE,
  type Method,
  missingMember,
  versionOf,
} from '../../databases/sql/index.ts'

export interface Runner {
  readonly broadcaster: { broadcast(event: string, ...args: unknown[]): Promise<void> }
  readonly manager: { readonly connection: object }
  isTransactionActive: boolean
  transactionDepth: number
  databaseConnection: { readonly [LENDABLE]?: unknown } | undefined
  databaseConnectionPromise: unknown
  isReleased: boolean
  data: unknown
  connect(): Promise<unknown>
  release(): Promise<void>
}

interface Source {
  createQueryBuilder(): object
  createQueryRunner(): Runner
}

/** The methods of an `EntityManager` that change the entities they get. Query builders store generated values with `merge`. */
export const CHANGING = ['save', 'remove', 'softRemove', 'recover', 'insert', 'upsert', 'merge']

const BEFORE_WRITE = ['broadcastBeforeInsertEvent', 'broadcastBeforeUpdateEvent']

/** `databaseConnection` and its promise exist only once a runner connects, so they rely on the version. */
const SHAPE = {
  'runner.broadcaster.broadcast': 'function',
  ...Object.fromEntries(BEFORE_WRITE.map((method) => [`runner.broadcaster.${method}`, 'function'])),
  'runner.manager.connection': 'object',
  'runner.transactionDepth': 'number',
  'runner.isTransactionActive': 'boolean',
  'runner.isReleased': 'boolean',
  'builder.executeEntitiesAndRawResults': 'function',
  ...Object.fromEntries(CHANGING.map((method) => [`source.manager.${method}`, 'function'])),
}

/** The participants, and the prototype of the query builders of each copy of TypeORM. */
const permitted = new WeakSet<object>()

/** Without these members the protections would fail silently, so there is no fallback. A bundle has no version. */
export function assertSupported(source: Source, poolKey: string): void {
  const unsupported = (got: string): Error =>
    new DriverMissingError(`typeorm() supports TypeORM 0.3 and 1, but got ${got}.`)
  const version = versionOf('typeorm', source, 'DataSource')
  if (version !== undefined && !/^(?:0\.3|1)\./.test(version)) throw unsupported(`version ${version}`)
  const [runner, builder] = [source.createQueryRunner(), source.createQueryBuilder()]
  const shape = { ...SHAPE, [`source.driver.${poolKey}`]: 'object' }
  const missing = missingMember({ source, runner, builder }, shape)
  if (missing !== undefined) throw unsupported(`another version, without ${missing}`)
}

/** Reports the values of an insert or an update before listeners can change them. Those of a query builder pass no `EntityManager`. */
export function beforeListeners(runner: Runner, observer: (values: unknown, metadata: unknown) => void): void {
  interceptMethods(runner.broadcaster, BEFORE_WRITE, (_, call, [, metadata, values]) => {
    observer(values, metadata)
    return call()
  })
}

/** TypeORM refuses a pessimistic lock outside of its own transactions. A branch holds the lock just as well. */
export function permitLocks(source: Source): void {
  permitted.add(source)
  // Builders clone themselves with their constructor, so a subclass for one DataSource would not reach them all.
  const prototype: { executeEntitiesAndRawResults: Method } = Object.getPrototypeOf(source.createQueryBuilder())
  if (permitted.has(prototype)) return
  permitted.add(prototype)
  const execute = prototype.executeEntitiesAndRawResults
  prototype.executeEntitiesAndRawResults = function (this: unknown, runner: Runner) {
    if (runner.isTransactionActive || ambientTransaction() === undefined || !permitted.has(runner.manager.connection))
      return execute.call(this, runner)
    // The check precedes the first `await`.
    runner.isTransactionActive = true
    try {
      return execute.call(this, runner)
    } finally {
      runner.isTransactionActive = false
    }
  }
}

/**
 * Runs `work` in what TypeORM and its subscribers take for a transaction of `runner`, and releases that. There is no savepoint, which
 * would keep all other senders out of the branch. So if this fails, the caller must prevent the commit.
 */
export async function asTransaction<T>(runner: Runner, work: () => Promise<T>): Promise<T> {
  const end = async (verb: 'Commit' | 'Rollback'): Promise<void> => {
    await runner.broadcaster.broadcast(`BeforeTransaction${verb}`)
    Object.assign(runner, { isTransactionActive: false, transactionDepth: 0 })
    await runner.broadcaster.broadcast(`AfterTransaction${verb}`)
  }
  try {
    await runner.connect()
    runner.isTransactionActive = true
    await runner.broadcaster.broadcast('BeforeTransactionStart')
    runner.transactionDepth = 1
    await runner.broadcaster.broadcast('AfterTransactionStart')
    const value = await work()
    await end('Commit')
    return value
  } catch (error) {
    // As in TypeORM, a subscriber's error does not replace the first one.
    if (runner.isTransactionActive) await end('Rollback').catch(() => {})
    throw error
  } finally {
    await runner.release()
  }
}

/**
 * Holds back the event at the end of an outermost TypeORM transaction that is a savepoint in a branch. Those of inner transactions are
 * about savepoints without Concordat too, and are not delayed.
 */
export function withDeferredEvents(runner: Runner): Runner {
  const broadcast = runner.broadcaster.broadcast.bind(runner.broadcaster)
  let tx: AmbientTransaction | undefined
  runner.broadcaster.broadcast = async (event, ...args) => {
    if (event === 'AfterTransactionStart' && runner.transactionDepth === 1)
      tx = runner.databaseConnection?.[LENDABLE] === undefined ? undefined : ambientTransaction()
    const isEnd = event === 'AfterTransactionCommit' || event === 'AfterTransactionRollback'
    if (!isEnd || tx === undefined || runner.transactionDepth > 0) return broadcast(event, ...args)
    const [ended, data] = [tx, runner.data]
    const later = (name: string) => () => reopened(runner, ended, data, () => broadcast(name))
    // The transaction has ended with this work unfinished, so it has aborted.
    if (tx.hooks === undefined) return broadcast('AfterTransactionRollback')
    tx.hooks.afterCommit(later(event))
    tx.hooks.afterRollback(later('AfterTransactionRollback'))
  }
  return runner
}

/** Subscribers recognize a transaction by its query runner, and read its `data` and send queries through it. */
async function reopened(
  runner: Runner,
  tx: AmbientTransaction,
  data: unknown,
  work: () => Promise<void>,
): Promise<void> {
  const before = { isReleased: runner.isReleased, data: runner.data }
  if (before.isReleased) {
    // P10: it stays released for code that outlives the transaction, whose writes would commit by themselves.
    let isReleased = false
    Object.defineProperty(runner, 'isReleased', {
      get: () => isReleased || ambientTransaction() === tx,
      set: (value: boolean) => (isReleased = value),
    })
    Object.assign(runner, { databaseConnection: undefined, databaseConnectionPromise: undefined })
  }
  runner.data = data
  try {
    await work()
  } finally {
    runner.data = before.data
    if (before.isReleased) {
      // A subscriber may have left a query running, whose connection would never be released.
      await Promise.allSettled([runner.databaseConnectionPromise])
      await runner.release()
    }
  }
}
