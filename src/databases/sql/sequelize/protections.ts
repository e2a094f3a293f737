import type { AmbientTransaction } from '../ambient/ambient-transaction.ts'
import { ambientTransaction } from '../ambient/context.ts'
import { interceptMethods, observeMethod } from '../orm-objects/intercept.ts'
import { Restorer } from '../orm-objects/restorer.ts'
import { isMutable, Snapshot } from '../orm-objects/snapshot.ts'

/** The class `Sequelize`. */
interface Library {
  readonly Model: { readonly prototype: object }
  readonly Transaction: { readonly prototype: object }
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

/** The private members that this file uses, from the class `Sequelize`. */
export const LIBRARY_SHAPE: Readonly<Record<string, string>> = {
  'Model.prototype._initValues': 'function',
  'Transaction.prototype.prepareEnvironment': 'function',
}

const INSTANCE_STATE = ['dataValues', '_previousDataValues', '_changed', 'isNewRecord']

/** The classes whose methods are intercepted already. A subclass of `Sequelize` shares them. */
const adapted = new WeakSet<object>()
const participants = new WeakSet<object>()
/** The Concordat transaction in which a transaction of Sequelize began. */
const owners = new WeakMap<Transaction, AmbientTransaction>()
let savepoints = 0

/** Makes the instances and transactions of `sequelize` follow the outcome of the surrounding transaction. */
export function protect(sequelize: object): void {
  participants.add(sequelize)
  const library = sequelize.constructor as unknown as Library
  if (adapted.has(library.Model)) return
  adapted.add(library.Model)
  restoreInstances(library.Model.prototype)
  adaptTransactions(library.Transaction.prototype)
  adaptFindOrCreate(library.Model)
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
