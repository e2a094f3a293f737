import { InvalidOptionsError, makeGid, option } from '../../base/index.ts'
import {
  ambientTransaction,
  type BeginOptions,
  type BranchIdentity,
  type BranchSession,
  type DecisionStore,
  type DecisionStoreOptions,
  DriverMissingError,
  databaseNames,
  inBranch,
  type KeyStore,
  type KeyStoreOptions,
  type PreparedBranches,
  type Resource,
  type SetupProblem,
} from '../sql/index.ts'
import { MongodbBranch } from './branch.ts'
import { CommandMonitor } from './command-monitor.ts'
import { MongodbDecisionStore } from './decision-store.ts'
import { commandIn, type Document, type MongoClientShape, type MongoSessionShape } from './driver.ts'
import { assertSupportedDriver, watchServers } from './internals.ts'
import { MongodbKeyStore } from './keys.ts'
import { trackLoadedMongoose } from './mongoose-internals.ts'
import { assertReplicaSet, explainAccess, hello, problemOf } from './server.ts'

/** Options of `mongodb()`. */
export interface MongodbOptions {
  /** The name of this database in errors and traces. */
  readonly name: string
}

/** A MongoDB replica set as `mongodb` returns it. `tx.enlist()` returns the driver's `ClientSession`. */
export interface MongodbDatabase<Session> extends Resource<Session, 'mongodb'> {
  /**
   * The options that make an operation part of the surrounding transaction: `{ session }` within `transaction()`, and `{}` outside.
   *
   * @example
   * import { mongodb } from 'concordat/mongodb'
   * import { MongoClient } from 'mongodb'
   *
   * const client = new MongoClient(process.env.ORDERS_URL!, { monitorCommands: true })
   * const orders = mongodb(client, { name: 'orders' })
   * await client.db().collection('orders').insertOne({ guest: 'Ann' }, await orders.sessionOptions())
   */
  sessionOptions(): Promise<{ session?: Session }>
}

const checkOptions = option.object({ name: option.participantName } satisfies option.ChecksOf<MongodbOptions>)

/**
 * A MongoDB replica set (5.0 or newer) as a participant. It can't prepare, so it must be the deciding database, or a transaction's only one.
 *
 * @param client a `MongoClient` with `monitorCommands: true`; the application stays its owner and closes it
 * @throws DriverMissingError when `client` is of another kind or too old, or does not monitor commands
 * @example
 * import { Concordat } from 'concordat'
 * import { mongodb } from 'concordat/mongodb'
 * import { MongoClient } from 'mongodb'
 *
 * const client = new MongoClient(process.env.ORDERS_URL!, { monitorCommands: true })
 * const orders = mongodb(client, { name: 'orders' })
 * const concordat = new Concordat({ decideIn: orders, resources: [flights], create: true })
 * await concordat.transaction(async (tx) => {
 *   await client.db().collection('orders').insertOne({ guest: 'Ann' }, { session: await tx.enlist(orders) })
 *   await flights.query('insert into seats values ($1, $2)', [7, 'Ann'])
 * })
 */
export function mongodb<Session extends MongoSessionShape>(
  client: MongoClientShape<Session>,
  options: MongodbOptions,
): MongodbDatabase<Session> {
  if (typeof client?.startSession !== 'function' || typeof client.db !== 'function')
    throw new DriverMissingError(
      'mongodb() needs a MongoClient. For Mongoose, use mongooseDatabase() from concordat/mongoose',
    )
  assertSupportedDriver(client)
  if (client.options?.monitorCommands !== true) {
    throw new DriverMissingError(
      'mongodb() needs a MongoClient with the option monitorCommands: true. Otherwise a transaction could commit without an operation that failed, still runs, or lacks the session',
    )
  }
  const { name } = checkOptions(options)
  databaseNames.add(name)
  trackLoadedMongoose(client)
  return new MongodbResource(client, name)
}

const NOTHING_PREPARED: PreparedBranches = {
  list: async () => [],
  commit: async () => ({ kind: 'unknownGid' }),
  abort: async () => ({ kind: 'unknownGid' }),
  evidence: async () => 'none',
  listOnPrimary: async () => [],
  forgetEvidence: async () => {},
  close: async () => {},
}

export class MongodbResource<Session extends MongoSessionShape> implements MongodbDatabase<Session> {
  readonly kind = 'mongodb'
  readonly name: string
  readonly inDoubt = NOTHING_PREPARED
  readonly #client: MongoClientShape<Session>
  readonly #monitor: CommandMonitor
  #isReplicaSet = false

  constructor(client: MongoClientShape<Session>, name: string) {
    this.name = name
    this.#client = client
    this.#monitor = CommandMonitor.of(client, name)
    // `begin` repeats this for a client that is not connected yet, and reports an error.
    watchServers(client, name).catch(() => {})
  }

  async sessionOptions(): Promise<{ session?: Session }> {
    const tx = ambientTransaction()
    return tx === undefined ? {} : inBranch(tx, this, (session: Session) => ({ session }))
  }

  async begin({ cluster, txid, branch }: BranchIdentity, options: BeginOptions = {}): Promise<BranchSession<Session>> {
    if (options.isolation === 'serializable') {
      const expected = `at most 'repeatable read' for "${this.name}", because MongoDB has snapshot isolation; name the other databases: { payments: 'serializable' }`
      throw new InvalidOptionsError('isolation', expected, options.isolation)
    }
    if (!this.#isReplicaSet) {
      const server = await withSignal(() => this.#hello(), options.signal)
      assertReplicaSet(this.name, server)
      await watchServers(this.#client, this.name)
      this.#isReplicaSet = true
    }
    return new MongodbBranch(makeGid(cluster, txid, branch), this.#client, this.#monitor)
  }

  decisionStore(options: DecisionStoreOptions): DecisionStore {
    return new MongodbDecisionStore(this.name, this.#client, options)
  }

  keyStore(options: KeyStoreOptions): KeyStore {
    return new MongodbKeyStore(this.name, this.#client, options)
  }

  async check(): Promise<readonly SetupProblem[]> {
    const problem = problemOf(await this.#hello())
    return problem === undefined ? [] : [problem]
  }

  #hello(): Promise<Document> {
    return hello(commandIn(this.#client)).catch((error: unknown) => Promise.reject(explainAccess(this.name, error)))
  }
}

/** Waits for `work` until `signal` fires. @throws the signal's reason when it fires first */
function withSignal<T>(work: () => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(signal.reason)
    const stop = (): void => reject(signal?.reason)
    signal?.addEventListener('abort', stop)
    work()
      .then(resolve, reject)
      .finally(() => signal?.removeEventListener('abort', stop))
  })
}
