import { PRISMA_WATCH, type PrismaWatch } from '../../databases/postgres/index.ts'
import { ambientTransaction, DriverMissingError } from '../../databases/sql/index.ts'
import {
  type Adapter,
  type AdapterFactory,
  type AdapterTransaction,
  internalsOf,
  isOfFailedTransaction,
  isProtectedWork,
  liftMaxWait,
  markProtected,
  resendAfterFailure,
  separateBatches,
  trackInnerTransactions,
} from './internals.ts'
import { ACTIVATE, type MariadbPool } from './mariadb-pool.ts'

/** A `PrismaClient`, an instance of a subclass, or a result of `$extends`. */
export interface PrismaClientShape {
  /** Concordat does not call it. */
  $connect(): unknown
}

/** Marks the engine of a protected client. Two copies of this package share it. */
const PROTECTED = Symbol.for('concordat.prisma.1')

/** The factories that this copy has changed. Each copy recognizes only the clients that it has protected. */
const factories = new WeakSet<AdapterFactory>()

const ADAPTERS = 'new PrismaPg(flights.pool) or new PrismaMariaDb(mariadbPool(hotels))'

/**
 * Makes each query of a Prisma 7 client run in the transaction of its own caller. Call it before the client connects. It also covers the
 * clients that `$extends` has made or will make of it.
 *
 * @returns the same client
 * @throws DriverMissingError for another version of Prisma, or an adapter that does not use a wrapped pool. With MySQL and MariaDB, the
 * latter is thrown when the client connects
 * @example
 * import { PrismaPg } from '@prisma/adapter-pg'
 * import { protectPrisma } from 'concordat/prisma'
 *
 * declare const PrismaClient: new (options: { adapter: PrismaPg }) => { $connect(): Promise<void> } // from `prisma generate`
 * const prisma = protectPrisma(new PrismaClient({ adapter: new PrismaPg(flights.pool) }))
 */
export function protectPrisma<Client extends PrismaClientShape>(client: Client): Client {
  const { loaders, engine, factory, root } = internalsOf(client)
  if (PROTECTED in engine) return client
  if (!factories.has(factory)) {
    const [plain, checked] = [factory.connect.bind(factory), checkedConnect(factory)]
    // The pool refuses an unprotected client that shares the factory.
    factory.connect = () => (isProtectedWork() ? checked().then(guardTransactions) : plain())
    factories.add(factory)
  }
  Object.defineProperty(engine, PROTECTED, { value: true })
  markProtected(engine)
  liftMaxWait(engine)
  // Before `separateBatches`, which replaces the async context.
  trackInnerTransactions(engine, loaders)
  resendAfterFailure(root)
  separateBatches(loaders)
  return client
}

/** With any other pool, the client's writes would commit by themselves. */
function checkedConnect(factory: AdapterFactory): () => Promise<Adapter> {
  const connect = factory.connect.bind(factory)
  if (factory.adapterName === '@prisma/adapter-pg') {
    const watch = Reflect.get(factory.externalPool ?? {}, PRISMA_WATCH) as PrismaWatch | undefined
    if (watch !== undefined) return () => watch.trust(connect)
    throw wrongAdapter('one over another pool. PrismaPg also ignores a pool from a second copy of pg: see "npm ls pg"')
  }
  if (factory.adapterName !== '@prisma/adapter-mariadb') throw wrongAdapter(factory.adapterName)
  return async () => {
    const adapter = await connect()
    try {
      const activate = (adapter.client as Partial<MariadbPool> | undefined)?.[ACTIVATE]
      if (activate === undefined) throw wrongAdapter('one without mariadbPool() of concordat/prisma')
      adapter.client = await activate()
      return adapter
    } catch (error) {
      await adapter.dispose()
      throw error
    }
  }
}

function wrongAdapter(got: string): DriverMissingError {
  return new DriverMissingError(`protectPrisma() needs a client whose adapter is ${ADAPTERS}, but got ${got}.`)
}

function guardTransactions(adapter: Adapter): Adapter {
  const start = adapter.startTransaction.bind(adapter)
  adapter.startTransaction = (level) =>
    ambientTransaction() === undefined ? start(level) : start(level).then(refuseAfterRollback)
  return adapter
}

/**
 * When its transaction times out, Prisma rolls back, but goes on with the statements of a running nested write. They would follow the
 * rollback to the savepoint, and commit with the branch. So would the writes of code that outlives a failed inner transaction.
 */
function refuseAfterRollback(transaction: AdapterTransaction): AdapterTransaction {
  let isRolledBack = false
  for (const method of ['queryRaw', 'executeRaw'] as const) {
    const send = transaction[method].bind(transaction)
    transaction[method] = (query) => {
      if (isRolledBack || isOfFailedTransaction()) return Promise.reject(rolledBack())
      isRolledBack = query.sql === 'ROLLBACK'
      return send(query)
    }
  }
  const rollback = transaction.rollback.bind(transaction)
  transaction.rollback = () => {
    isRolledBack = true
    return rollback()
  }
  return transaction
}

/** With Prisma's own code for a query in an expired transaction. */
function rolledBack(): Error {
  const message =
    "Prisma's transaction has been rolled back, for example after its timeout, so this statement was not sent."
  return Object.assign(new Error(message), { code: 'P2028' })
}
