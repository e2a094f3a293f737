import { PRISMA_WATCH, type PrismaWatch } from '../../databases/postgres/index.ts'
import { ambientTransaction, DriverMissingError } from '../../databases/sql/index.ts'
import {
  type Adapter,
  type AdapterFactory,
  type AdapterTransaction,
  type Engine,
  externalPoolOf,
  internalsOf,
  isOfFailedTransaction,
  liftMaxWait,
  noteUse,
  replacePool,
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

/** Marks what has been changed already. Two copies of this package share it. */
const PROTECTED = Symbol.for('concordat.prisma.1')

/** The key under which a factory has the engines of the protected clients that have been used. */
const USERS = Symbol.for('concordat.prismaUsers.1')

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
  once(factory, () => {
    factory.connect = connectProtected(factory, checkedConnect(factory))
  })
  once(engine, () => {
    noteUse(engine, usersOf(factory))
    liftMaxWait(engine)
    // Before `separateBatches`, which replaces the async context.
    trackInnerTransactions(engine, loaders)
    resendAfterFailure(root)
  })
  once(loaders, () => separateBatches(loaders))
  return client
}

function once(target: object, change: () => void): void {
  if (PROTECTED in target) return
  change()
  Object.defineProperty(target, PROTECTED, { value: true })
}

function usersOf(factory: AdapterFactory): Set<Engine> {
  if (!(USERS in factory)) Object.defineProperty(factory, USERS, { value: new Set() })
  return Reflect.get(factory, USERS)
}

/**
 * Clients may share a factory, which is not told who connects. Each client connects once at a time, so one connection more than there
 * are protected users shows an unprotected client. That connection is left as it is, and its pool reports it.
 */
function connectProtected(factory: AdapterFactory, checked: () => Promise<Adapter>): () => Promise<Adapter> {
  const plain = factory.connect.bind(factory)
  let connections = 0
  return async () => {
    if (connections >= usersOf(factory).size) return plain()
    connections += 1
    const adapter = await checked().catch((error: unknown) => {
      connections -= 1
      throw error
    })
    const dispose = adapter.dispose.bind(adapter)
    adapter.dispose = () => {
      connections -= 1
      return dispose()
    }
    return guardTransactions(adapter)
  }
}

/** With any other pool, the client's writes would commit by themselves. */
function checkedConnect(factory: AdapterFactory): () => Promise<Adapter> {
  const connect = factory.connect.bind(factory)
  if (factory.adapterName === '@prisma/adapter-pg') {
    const watch = Reflect.get(externalPoolOf(factory), PRISMA_WATCH) as PrismaWatch | undefined
    if (watch !== undefined) return () => watch.trust(connect)
    throw wrongAdapter('one over another pool. PrismaPg also ignores a pool from a second copy of pg: see "npm ls pg"')
  }
  if (factory.adapterName !== '@prisma/adapter-mariadb') throw wrongAdapter(factory.adapterName)
  return async () => {
    const adapter = await connect()
    try {
      await replacePool(adapter, (pool?: Partial<MariadbPool>) => {
        const activate = pool?.[ACTIVATE]
        if (activate === undefined) throw wrongAdapter('one without mariadbPool() of concordat/prisma')
        return activate()
      })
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
