// All private members of TypeORM that Concordat uses are in this file. Tested with 0.3 and 1.1.
import { InvalidOptionsError } from '../../base/index.ts'
import { type MysqlOptions, mysql } from '../../databases/mysql/index.ts'
import { type PostgresOptions, postgres } from '../../databases/postgres/index.ts'
import {
  type AmbientTransaction,
  ambientTransaction,
  DriverMissingError,
  LENDABLE,
  type Method,
  type Resource,
  refuseUnsafe,
} from '../../databases/sql/index.ts'
import { type EntityMetadata, restoreOnFailure } from './entity-snapshots.ts'
import { assertTransactionalJoined, noteDataSource } from './transactional.ts'

/** A `DataSource` of TypeORM 0.3 or 1. */
export interface TypeOrmDataSource {
  /** Must be true. */
  readonly isInitialized: boolean
  /** Its `type` must be `postgres`, `mysql` or `mariadb`. */
  readonly options: { readonly type: string }
}

/** The options of `postgres()` or `mysql()`. */
export type TypeOrmOptions = PostgresOptions | MysqlOptions

interface Source extends TypeOrmDataSource {
  /** The pool is `master` for PostgreSQL, and `pool` for MySQL. */
  readonly driver: { master?: object; pool?: object; readonly poolCluster?: object }
  readonly manager: object
  readonly subscribers: readonly { afterTransactionCommit?: unknown; afterTransactionRollback?: unknown }[]
  createQueryRunner(mode?: string): Runner
  createEntityManager(runner?: Runner): object
  hasMetadata(target: unknown): boolean
  getMetadata(target: unknown): EntityMetadata
}

interface Runner {
  readonly broadcaster: { broadcast(event: string, ...args: unknown[]): Promise<void> }
  readonly transactionDepth: number
  databaseConnection: { readonly [LENDABLE]?: unknown } | undefined
  databaseConnectionPromise: unknown
  isReleased: boolean
  data: unknown
  release(): Promise<void>
}

/** The methods of an `EntityManager` that change the entities they get. Query builders store generated values with `merge`. */
const CHANGING = ['save', 'remove', 'softRemove', 'recover', 'insert', 'upsert', 'merge']

const participants = new WeakMap<object, Resource<unknown>>()

/**
 * The PostgreSQL, MySQL or MariaDB database of an initialized `DataSource` as a participant. From now on, TypeORM works in the
 * surrounding transaction, its subscribers wait for the outcome, and entities are restored after a failed attempt.
 *
 * @throws InvalidOptionsError, DriverMissingError
 * @example
 * import { typeorm } from 'concordat/typeorm'
 * import { DataSource } from 'typeorm'
 *
 * const source = await new DataSource({ type: 'postgres', url: process.env.ORDERS_URL! }).initialize()
 * const orders = typeorm(source, { name: 'orders' })
 * await concordat.transaction(() => source.query('delete from carts'))
 */
export function typeorm(dataSource: TypeOrmDataSource, options: TypeOrmOptions): Resource<unknown> {
  const source = dataSource as Source
  const key = poolKeyOf(source)
  const known = participants.get(source)
  if (known !== undefined) {
    if (known.name === options?.name) return known
    throw new InvalidOptionsError('name', `"${known.name}", the name that this DataSource has already`, options?.name)
  }
  assertShape(source, key)
  const { driver } = source
  const resource: Resource<unknown> = (key === 'master' ? postgres : mysql)(driver[key] as never, options)
  const { pool } = resource as unknown as { readonly pool: object }
  driver[key] = pool

  const createQueryRunner = source.createQueryRunner.bind(source)
  source.createQueryRunner = (mode) => {
    const tx = ambientTransaction()
    if (tx !== undefined && source.isInitialized && driver[key] !== pool)
      throw refuseUnsafe(tx, `the DataSource of "${resource.name}" was initialized again; create a new one instead`)
    if (tx !== undefined) assertTransactionalJoined(tx, source)
    // A replica has neither the transaction's writes nor its locks.
    return withDeferredEvents(source, createQueryRunner(tx === undefined ? mode : 'master'))
  }
  protectManagers(source)
  noteDataSource(source)
  participants.set(source, resource)
  return resource
}

function poolKeyOf(source: Source): 'master' | 'pool' {
  if (source?.isInitialized !== true)
    throw new DriverMissingError('typeorm() needs an initialized DataSource. Pass it `await dataSource.initialize()`.')
  const { type } = source.options
  if (type === 'postgres') return 'master'
  if (type !== 'mysql' && type !== 'mariadb')
    throw new DriverMissingError(
      `typeorm() needs a DataSource for postgres, mysql or mariadb, but got one for ${type}.`,
    )
  if (source.driver.poolCluster === undefined) return 'pool'
  throw new DriverMissingError(
    'typeorm() does not support `replication` with MySQL. Pass a DataSource for the primary.',
  )
}

/** Without these members the protections would fail silently, so there is no fallback. */
function assertShape(source: Source, key: 'master' | 'pool'): void {
  const runner = source.createQueryRunner()
  const isKnown =
    typeof source.driver[key] === 'object' &&
    typeof runner.broadcaster?.broadcast === 'function' &&
    runner.transactionDepth === 0 &&
    runner.isReleased === false &&
    CHANGING.every((method) => method in source.manager)
  if (!isKnown) throw new DriverMissingError('typeorm() supports TypeORM 0.3 and 1, but got another version.')
}

function protectManagers(source: Source): void {
  const base = Object.getPrototypeOf(source.manager) as Record<string, Method>
  const protecting: Record<string, Method> = Object.create(base)
  for (const method of CHANGING) {
    protecting[method] = function (this: unknown, ...args: unknown[]) {
      const hooks = ambientTransaction()?.hooks
      if (hooks !== undefined) {
        // The target is optional, and is a class, a name or an `EntitySchema`.
        const hasTarget = typeof args[0] !== 'object' || Object(args[0])['@instanceof'] === Symbol.for('EntitySchema')
        for (const entity of [args[hasTarget ? 1 : 0]].flat()) {
          const target = hasTarget ? args[0] : Object(entity).constructor
          if (source.hasMetadata(target)) restoreOnFailure(hooks, entity, source.getMetadata(target))
        }
      }
      return base[method]!.apply(this, args)
    }
  }
  const createEntityManager = source.createEntityManager.bind(source)
  source.createEntityManager = (runner) => Object.setPrototypeOf(createEntityManager(runner), protecting)
  Object.setPrototypeOf(source.manager, protecting)
}

/**
 * Holds back the event at the end of an outermost TypeORM transaction that is a savepoint in a branch. Those of inner transactions are
 * about savepoints without Concordat too, and are not delayed.
 */
function withDeferredEvents(source: Source, runner: Runner): Runner {
  if (!source.subscribers.some((each) => each.afterTransactionCommit ?? each.afterTransactionRollback)) return runner
  const broadcast = runner.broadcaster.broadcast.bind(runner.broadcaster)
  let tx: AmbientTransaction | undefined
  runner.broadcaster.broadcast = async (event, ...args) => {
    if (event === 'AfterTransactionStart' && runner.transactionDepth === 1)
      tx = runner.databaseConnection?.[LENDABLE] === undefined ? undefined : ambientTransaction()
    const isEnd = event === 'AfterTransactionCommit' || event === 'AfterTransactionRollback'
    if (!isEnd || tx === undefined || runner.transactionDepth > 0) return broadcast(event, ...args)
    const { data } = runner
    const later = (name: string) => () => reopened(runner, data, () => broadcast(name))
    // The transaction has ended with this work unfinished, so it has aborted.
    if (tx.hooks === undefined) return broadcast('AfterTransactionRollback')
    tx.hooks.afterCommit(later(event))
    tx.hooks.afterRollback(later('AfterTransactionRollback'))
  }
  return runner
}

/** Subscribers recognize a transaction by its query runner, and read its `data` and send queries through it. */
async function reopened(runner: Runner, data: unknown, work: () => Promise<void>): Promise<void> {
  const before = { isReleased: runner.isReleased, data: runner.data }
  if (before.isReleased)
    Object.assign(runner, { isReleased: false, databaseConnection: undefined, databaseConnectionPromise: undefined })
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
