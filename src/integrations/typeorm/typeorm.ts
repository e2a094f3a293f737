import { promisify } from 'node:util'
import { InvalidOptionsError } from '../../base/index.ts'
import { type MysqlOptions, mysql } from '../../databases/mysql/index.ts'
import { type PostgresOptions, postgres } from '../../databases/postgres/index.ts'
import {
  ambientTransaction,
  awaitsOutcome,
  callbackOf,
  DriverMissingError,
  type Method,
  once,
  owningSavepoints,
  PARTICIPANT,
  type Resource,
  refuse,
  skipCacheWrites,
  type TypeOrmSource,
  withCallback,
} from '../../databases/sql/index.ts'
import { noteLoads, noteSave, refuseOlder } from './entity-origins.ts'
import { type Entities, type EntityMetadata, isObject, reachedFrom, restoreOnFailure } from './entity-snapshots.ts'
import {
  assertSupported,
  beforeListeners,
  CHANGING,
  permitLocks,
  type Runner,
  withDeferredEvents,
} from './internals.ts'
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

/** These members are in TypeORM's public typings. */
interface Source extends TypeOrmDataSource, TypeOrmSource {
  readonly driver: TypeOrmSource['driver'] & { readonly poolCluster?: object }
  readonly manager: object
  readonly queryResultCache?: object
  readonly entityMetadatas: readonly EntityMetadata[]
  createQueryBuilder(): object
  createQueryRunner(mode?: string): Runner
  createEntityManager(runner?: Runner): object
  hasMetadata(target: unknown): boolean
  getMetadata(target: unknown): EntityMetadata
}

/** The methods of `CHANGING` that write the values of the entities. */
const SAVING = ['save', 'insert', 'upsert']

/** Those that begin a transaction if their query runner has none. */
const TRANSACTING = ['save', 'remove', 'softRemove', 'recover']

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
  assertSupported(source, key)
  const { driver } = source
  const resource: Resource<unknown> = (key === 'master' ? postgres : mysql)(driver[key] as never, options)
  const { pool } = resource as unknown as { readonly pool: object }
  permitRepeatedEnd(driver[key] as { end: Method })
  driver[key] = pool
  Object.defineProperty(source, PARTICIPANT, { value: true })

  const createQueryRunner = source.createQueryRunner.bind(source)
  source.createQueryRunner = (mode) => {
    const tx = ambientTransaction()
    if (tx !== undefined && source.isInitialized && driver[key] !== pool)
      throw refuse(`the DataSource of "${resource.name}" was initialized again; create a new one instead`, tx)
    if (tx !== undefined) assertTransactionalJoined(tx, source)
    // A replica has neither the transaction's writes nor its locks.
    const runner = createQueryRunner(tx === undefined ? mode : 'master')
    beforeListeners(runner, restoreValues)
    return awaitsOutcome(source.subscribers) ? withDeferredEvents(runner) : runner
  }
  protectManagers(source)
  noteLoads(source.entityMetadatas)
  permitLocks(source)
  if (source.queryResultCache !== undefined) skipCacheWrites(source.queryResultCache, 'storeInCache')
  noteDataSource(source, resource.name)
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

/** In NestJS, both `closePools` and TypeORM's own module end the pool. */
function permitRepeatedEnd(pool: { end: Method }): void {
  const end = once(promisify(pool.end.bind(pool)) as () => Promise<void>)
  pool.end = (...args) => withCallback(callbackOf(args), end)
}

function protectManagers(source: Source): void {
  const base = Object.getPrototypeOf(source.manager) as Record<string, Method>
  const protecting: Record<string, Method> = Object.create(base)
  for (const method of CHANGING) {
    protecting[method] = function (this: { readonly queryRunner?: Runner }, ...args: unknown[]) {
      const tx = ambientTransaction()
      const saves = SAVING.includes(method)
      if (tx === undefined && !saves) return base[method]!.apply(this, args)
      const given = entitiesIn(source, args)
      const reached = reachedFrom(given)
      if (saves) {
        const updated = tx && method === 'save' ? reachedFrom(given, (relation) => relation.isCascadeUpdate) : given
        const refusal = refuseOlder(tx, updated.keys()) ?? noteSave(tx, reached)
        if (refusal !== undefined) return Promise.reject(refusal)
      }
      if (tx?.hooks !== undefined) restoreOnFailure(tx, reached)
      const call = (): unknown => base[method]!.apply(this, args)
      // It begins a transaction if its runner has none. Parallel code would join that, and not be notified of its rollback.
      const begins = tx !== undefined && this.queryRunner?.isTransactionActive === false && TRANSACTING.includes(method)
      return begins ? owningSavepoints(call) : call()
    }
  }
  protecting.update = function (this: unknown, ...args: unknown[]) {
    const refusal = refuseOlder(ambientTransaction(), [Object(args[2])])
    return refusal === undefined ? base.update!.apply(this, args) : Promise.reject(refusal)
  }
  protecting.transaction = function (this: { readonly queryRunner?: Runner }, ...args: unknown[]) {
    // TypeORM releases only a runner that it has created. Any other stays usable for parallel code, and for that of a failed callback.
    if (!this.queryRunner || ambientTransaction() === undefined) return base.transaction!.apply(this, args)
    const isCallback = (arg: unknown): arg is Method => typeof arg === 'function'
    return owningSavepoints((own) =>
      base.transaction!.call(this, ...args.map((arg) => (isCallback(arg) ? own(arg) : arg))),
    )
  }
  const createEntityManager = source.createEntityManager.bind(source)
  source.createEntityManager = (runner) => Object.setPrototypeOf(createEntityManager(runner), protecting)
  Object.setPrototypeOf(source.manager, protecting)
}

function restoreValues(values: unknown, metadata: unknown): void {
  const tx = ambientTransaction()
  if (tx?.hooks !== undefined && isObject(values)) restoreOnFailure(tx, new Map([[values, metadata as EntityMetadata]]))
}

function entitiesIn(source: Source, args: readonly unknown[]): Entities {
  // The target is optional, and is a class, a name or an `EntitySchema`.
  const hasTarget = typeof args[0] !== 'object' || Object(args[0])['@instanceof'] === Symbol.for('EntitySchema')
  const entities = new Map<object, EntityMetadata>()
  for (const entity of [args[hasTarget ? 1 : 0]].flat().filter(isObject)) {
    const target = hasTarget ? args[0] : entity.constructor
    if (source.hasMetadata(target)) entities.set(entity, source.getMetadata(target))
  }
  return entities
}
