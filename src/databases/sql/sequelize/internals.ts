// Every private member of Sequelize that a participant uses. Tested with 6.37. Handles for messages are read in orm-handles.ts.

import { owningSavepoints } from '../branch/savepoint-owners.ts'
import type { AmbientTransaction } from '../context/ambient-transaction.ts'
import { ambientTransaction } from '../context/context.ts'
import { interceptMethods, missingMember, observeMethod } from '../orm-objects/intercept.ts'
import type { Connection, ConnectionSource } from '../orm-objects/pool-over.ts'
import { Restorer } from '../orm-objects/restorer.ts'
import { isMutable, Snapshot } from '../orm-objects/snapshot.ts'
import { unsupportedPool } from '../supported-pools.ts'
import type { SqlKind } from '../tables/dialect.ts'
import { adaptFindCreateFind, isolateMarkedInserts, markOwnLocks } from './find-create-find.ts'

/** A `Sequelize` instance of version 6. */
export interface SequelizeShape {
  getDialect(): string
  getQueryInterface(): unknown
  readonly connectionManager: object
}

/** The class `Sequelize`. */
interface Library {
  /** Unlike the package's manifest, this is also there in a bundle. */
  readonly version?: unknown
  readonly Model: new () => object
  readonly Transaction: new (sequelize: object) => object
}

interface Connections extends Omit<ConnectionSource, 'driver' | 'connectionsMax' | 'address' | 'unpooled'> {
  connect(config: object): Promise<Connection>
}

type Server = Readonly<Record<'host' | 'port' | 'username' | 'database', unknown>>

/** Every statement and transaction of Sequelize takes its connection from here. */
interface ConnectionManager extends Connections {
  readonly lib: ConnectionSource['driver']
  readonly config: Server & {
    readonly pool: { readonly max: number }
    readonly replication?: { readonly write?: Server }
  }
  /** These also run the application's hooks. */
  _connect(config: object): Promise<Connection>
  _disconnect(connection: Connection): Promise<void>
  readonly dialect: { supports: { readonly EXCEPTION?: boolean } }
}

interface Instance {
  readonly constructor: { readonly sequelize: object }
  readonly dataValues: Readonly<Record<string, unknown>>
  readonly _options?: { readonly includeNames?: readonly string[] }
  readonly isNewRecord: boolean
}

interface Transaction {
  readonly sequelize: object
  readonly id: string
  readonly parent: Transaction | undefined
  readonly finished?: 'commit' | 'rollback'
  /** `findOrCreate` passes its own options to the transaction that it begins. */
  readonly options: { readonly where?: unknown }
  commit(): Promise<void>
  rollback(): Promise<void>
}

interface CreateOptions {
  readonly transaction?: Transaction | null
  lock?: unknown
}

/** A transaction has `finished` only once it ends, and an instance has `includeNames` only with includes. They rely on the version. */
const SHAPE = {
  'connectionManager.getConnection': 'function',
  'connectionManager.releaseConnection': 'function',
  'connectionManager.destroyConnection': 'function',
  'connectionManager.connect': 'function',
  'connectionManager.config.pool': 'object',
  'connectionManager.dialect.supports': 'object',
  'Model.prototype._initValues': 'function',
  'instance._previousDataValues': 'object',
  'instance._changed': 'object',
  'instance._options': 'object',
  'transaction.prepareEnvironment': 'function',
  'transaction.sequelize': 'object',
  'transaction.options': 'object',
  'transaction.parent': 'any',
  'transaction.id': 'string',
  'transaction.name': 'string',
}

const INSTANCE_STATE = ['dataValues', '_previousDataValues', '_changed', 'isNewRecord']

/** The classes whose methods are intercepted already. A subclass of `Sequelize` shares them. */
const adapted = new WeakSet<object>()
const participants = new WeakSet<object>()
/** The Concordat transaction in which a transaction of Sequelize began. */
const owners = new WeakMap<Transaction, AmbientTransaction>()
let savepoints = 0

/** Sequelize has no public way to lend a connection, so there is no fallback. */
export function assertSupported(database: SqlKind, sequelize: SequelizeShape): void {
  const { version, Model, Transaction } = sequelize.constructor as unknown as Library
  if (typeof version === 'string' && !version.startsWith('6.'))
    throw unsupportedPool(database, `another version of Sequelize (${version})`)
  const dialect = sequelize.getDialect()
  const advice =
    dialect === 'mariadb' ? "That one uses the package mariadb; dialect: 'mysql' works with MariaDB too." : undefined
  if (dialect !== database)
    throw unsupportedPool(database, `a Sequelize instance with the dialect "${dialect}"`, advice)
  const { connectionManager } = sequelize
  const missing = missingMember(
    {
      connectionManager,
      Model,
      instance: Model && sampleOf(Model),
      transaction: Transaction && new Transaction(sequelize),
    },
    { ...SHAPE, [`connectionManager.lib.${database === 'postgres' ? 'Pool' : 'createPool'}`]: 'function' },
  )
  if (missing !== undefined) throw unsupportedPool(database, `another version of Sequelize, without ${missing}`)
}

/** Defining a model would run the application's hooks. So this skips the steps of the constructor that need a definition. */
function sampleOf(Model: Library['Model']): object {
  class Sample extends Model {
    static readonly _overwrittenAttributesChecked = true
    _initValues(): void {}
  }
  return new Sample()
}

/** Sequelize's own connections. A later `overrideConnections` does not affect the result. */
export function connectionsOf(sequelize: SequelizeShape): Connections & ConnectionSource {
  const manager = sequelize.connectionManager as ConnectionManager
  const { host, port, username: user, database } = { ...manager.config, ...manager.config.replication?.write }
  return {
    address: { host, port, user, database },
    driver: manager.lib,
    connectionsMax: manager.config.pool.max,
    connect: manager.connect.bind(manager),
    getConnection: manager.getConnection.bind(manager),
    releaseConnection: manager.releaseConnection.bind(manager),
    destroyConnection: manager.destroyConnection.bind(manager),
    close: () => manager.close(),
    unpooled() {
      const disconnect = (connection: Connection) => manager._disconnect(connection).catch(() => {})
      const getConnection = () => manager._connect(manager.config.replication?.write ?? manager.config)
      return {
        ...this,
        getConnection,
        releaseConnection: disconnect,
        destroyConnection: disconnect,
        close: async () => {},
      }
    },
  }
}

export function overrideConnections(
  { connectionManager: manager }: SequelizeShape,
  overrides: Partial<Connections>,
): void {
  // Also in the prototype, because programs reopen a closed manager by deleting its own `getConnection`.
  Object.setPrototypeOf(manager, Object.assign(Object.create(Object.getPrototypeOf(manager)), overrides))
  Object.assign(manager, overrides)
}

/** Makes the instances and transactions of `sequelize` follow the outcome of the surrounding transaction. */
export function protect(sequelize: SequelizeShape): void {
  withoutTemporaryFunctions(sequelize.connectionManager as ConnectionManager)
  if (!participants.has(sequelize)) {
    guardInnerTransactions(sequelize)
    isolateMarkedInserts(sequelize)
    markOwnLocks(sequelize)
  }
  participants.add(sequelize)
  const library = sequelize.constructor as unknown as Library
  if (adapted.has(library.Model)) return
  adapted.add(library.Model)
  restoreInstances(library.Model.prototype)
  adaptTransactions(library.Transaction.prototype)
  adaptFindOrCreate(library.Model)
  adaptFindCreateFind(library.Model)
}

/** An inner transaction is a savepoint on its parent's connection, so its rollback would also undo parallel writes there. */
function guardInnerTransactions(sequelize: SequelizeShape): void {
  interceptMethods(sequelize, ['transaction'], (_, call, [options, work]) =>
    typeof work === 'function' && owners.has(Object(options).transaction)
      ? owningSavepoints((own) => call([options, own(work as () => unknown)]))
      : call(),
  )
}

function restoreInstances(model: object): void {
  const restorer = new Restorer(capture)
  const before = (keys: readonly string[], note: (instance: Instance, args: unknown[]) => unknown): void =>
    interceptMethods<Instance>(model, keys, (instance, call, args) => {
      if (participants.has(instance.constructor.sequelize)) note(instance, args)
      return call()
    })
  before(['_initValues'], (instance) => restorer.builds(instance))
  before(['get', 'getDataValue'], (instance, [key]) => {
    const value = typeof key === 'string' && instance.dataValues[key]
    if (isMutable(value)) restorer.reads(instance, value)
  })
  observeMethod<Instance>(model, 'changed', (instance, args) => args.length > 1 && restorer.marks(instance))
  before(['setDataValue'], (instance) => restorer.changes(instance))
  before(['changed'], (instance, args) => args.length > 1 && restorer.changes(instance))
  before(['set'], (instance, [key, value, options]) => {
    // A raw value in a stored instance is the result of a query, such as an include with `separate`.
    const { raw } = Object(typeof key === 'object' ? value : options) as { readonly raw?: boolean }
    if (instance.isNewRecord || !raw) restorer.changes(instance)
  })
  // `update`, `destroy`, `restore`, `decrement` and the setters of associations end in one of these.
  interceptMethods<Instance>(model, ['save', 'reload', 'increment'], (instance, call) =>
    participants.has(instance.constructor.sequelize)
      ? restorer.saves([instance], call as () => Promise<unknown>)
      : call(),
  )
}

function capture(instance: Instance): Snapshot {
  const options = instance._options
  // The options lead to the definitions of the models, so they are kept by reference.
  const snapshot = new Snapshot((value) => value === options)
  return snapshot.members(instance, [...INSTANCE_STATE, '_options', ...(options?.includeNames ?? [])])
}

function adaptTransactions(prototype: object): void {
  interceptMethods<Transaction>(prototype, ['prepareEnvironment'], (transaction, call) => {
    const { parent, sequelize } = transaction
    const owner = parent ? owners.get(parent) : participants.has(sequelize) ? ambientTransaction() : undefined
    if (owner !== undefined) owners.set(transaction, owner)
    if (owner !== undefined && parent) nameUniquely(transaction)
    return call()
  })

  // Not intercepted, because the hook belongs to its transaction in whichever async context it is registered.
  const methods = prototype as { afterCommit(this: Transaction, hook: unknown): unknown }
  const { afterCommit } = methods
  methods.afterCommit = function (hook) {
    const owner = owners.get(this)
    if (owner === undefined || typeof hook !== 'function' || this.finished) return afterCommit.call(this, hook)
    // An attempt that ends while a nested transaction is open never commits.
    return owner.hooks?.afterCommit(() => (isRolledBack(this) ? undefined : hook.call(this, this)))
  }
}

/**
 * After a unique violation, `findOrCreate` looks for the row again beside its own transaction, and then commits that. In a branch, the
 * query would wait for the savepoint, and the error would abort everything. So its transaction is rolled back first.
 *
 * That is not done within a transaction of the application, whose parallel statements the rollback could undo.
 */
function adaptFindOrCreate(Model: object): void {
  /** A hook may call `create` with the same transaction. */
  const creating = new WeakSet<Transaction>()
  interceptMethods<{ readonly sequelize: { getDialect(): string } }>(Model, ['create'], (model, call, args) => {
    const options = Object(args[1]) as CreateOptions
    const { transaction } = options
    if (!transaction?.options?.where || transaction.parent || !owners.has(transaction)) return call()
    if (!('exception' in options) || creating.has(transaction)) return call()
    creating.add(transaction)
    return (call() as Promise<unknown>).catch(async (error: Error) => {
      if (error?.name !== 'SequelizeUniqueConstraintError') throw error
      await transaction.rollback()
      transaction.commit = async () => {}
      // In InnoDB, only a locking read sees a row that is newer than the branch's snapshot.
      if (model.sequelize.getDialect() === 'mysql') options.lock ??= 'SHARE'
      throw error
    })
  })
}

/**
 * Sequelize numbers the savepoints of each parent from 1, and gives a parent the name of its latest child. A rollback of the second
 * level would then go to the savepoint of the third, and keep earlier writes.
 */
function nameUniquely(transaction: Transaction): void {
  const name = `${transaction.id}-sp-${++savepoints}`
  Object.defineProperty(transaction, 'name', { get: () => name, set() {} })
}

function isRolledBack({ finished, parent }: Transaction): boolean {
  return finished === 'rollback' || (parent ? isRolledBack(parent) : false)
}

/**
 * `findOrCreate` would insert through a temporary function, and PostgreSQL can't prepare a transaction that has created
 * one.
 */
function withoutTemporaryFunctions({ dialect }: ConnectionManager): void {
  if (dialect.supports.EXCEPTION !== true) return
  dialect.supports = {
    ...dialect.supports,
    get EXCEPTION() {
      return ambientTransaction() === undefined
    },
  }
}
