import { toError } from '../../base/index.ts'
import {
  assertSupportedMongoose,
  interceptCollections,
  type MongoClientShape,
  type MongodbDatabase,
  type MongodbOptions,
  type MongooseLibrary,
  type MongoSessionShape,
  mongodb,
  trackDocuments,
} from '../../databases/mongodb/index.ts'
import {
  ambientTransaction,
  DriverMissingError,
  inBranch,
  interceptMethods,
  refuse,
} from '../../databases/sql/index.ts'
import { joinedCollection, withSession } from './joined-collection.ts'

/** A `Connection` of Mongoose. */
export interface MongooseConnectionShape<Session extends MongoSessionShape = MongoSessionShape> {
  getClient(): MongoClientShape<Session>
}

/** By client, which the connections of `useDb()` share. */
const participants = new WeakMap<object, MongodbDatabase<MongoSessionShape>>()
/** A connection gets a new client when it is opened again. */
const connections = new WeakSet<object>()
/** The classes whose methods are intercepted already. Instances of `Mongoose` share them. */
const adapted = new WeakSet<object>()

/**
 * A connection of Mongoose as a participant. From now on, its models work in the surrounding transaction without a `session`
 * option, and its documents are restored when an attempt fails. The rules of `mongodb()` apply.
 *
 * @param connection an open connection with `monitorCommands: true`, or the module for its default connection
 * @throws DriverMissingError when `connection` is of another kind or version, is not open, or does not monitor commands
 * @example
 * import { Concordat } from 'concordat'
 * import { mongooseDatabase } from 'concordat/mongoose'
 * import mongoose from 'mongoose'
 *
 * await mongoose.connect(process.env.ORDERS_URL!, { monitorCommands: true })
 * const Order = mongoose.model('Order', new mongoose.Schema({ guest: String }))
 * const orders = mongooseDatabase(mongoose, { name: 'orders' })
 * const concordat = new Concordat({ decideIn: orders, resources: [flights], create: true })
 * await concordat.transaction({ attempts: 3 }, async () => {
 *   await Order.create({ guest: 'Ann' })
 *   await flights.query('insert into seats values ($1, $2)', [7, 'Ann'])
 * })
 */
export function mongooseDatabase<Session extends MongoSessionShape>(
  connection: MongooseConnectionShape<Session> | { readonly connection: MongooseConnectionShape<Session> },
  options: MongodbOptions,
): MongodbDatabase<Session> {
  const own = Object(connection).connection ?? connection
  const library: MongooseLibrary | undefined = own?.base
  if (library === undefined || typeof own.getClient !== 'function')
    throw new DriverMissingError('mongooseDatabase() needs a connection of Mongoose, or the mongoose module')
  assertSupportedMongoose(library)
  const client = (own as MongooseConnectionShape<Session>).getClient()
  // The client exists before the connection is open. Writes that Mongoose buffers until then could run outside the transaction.
  if (!client || !own.db)
    throw new DriverMissingError(
      'mongooseDatabase() needs an open connection. Await mongoose.connect() or connection.asPromise() first',
    )
  const database = mongodb(client, options)
  participants.set(client, database)
  connections.add(own)
  trackDocuments(library, client)
  if (!adapted.has(library.Document)) {
    adapted.add(library.Document)
    joinOperations(library)
  }
  return database
}

function participantOf(
  connection: MongooseConnectionShape | undefined,
): MongodbDatabase<MongoSessionShape> | undefined {
  const database = participants.get(connection?.getClient?.() as object)
  const tx = database === undefined && connections.has(connection as object) ? ambientTransaction() : undefined
  if (tx === undefined) return database
  throw refuse(
    'the connection of Mongoose has another client than when it was wrapped, so its work would commit on its own. ' +
      'After you reopen a connection, call mongooseDatabase() again, and create a new Concordat',
    tx,
  )
}

function joinOperations(library: MongooseLibrary): void {
  interceptCollections<{ readonly conn: MongooseConnectionShape }>(library, ({ conn }, call) => {
    const [collection, tx, database] = [call(), ambientTransaction(), participantOf(conn)]
    return collection && tx && database ? joinedCollection(collection, tx, database) : collection
  })
  const { prototype } = library.Connection
  interceptMethods<MongooseConnectionShape>(prototype, ['bulkWrite'], (self, call, args) => {
    const [tx, database] = [ambientTransaction(), participantOf(self)]
    return tx && database ? inBranch(tx, database, (session) => call(withSession(tx, args, 1, session))) : call()
  })
  interceptMethods<MongooseConnectionShape>(prototype, ['transaction'], (self, call, [work]) => {
    const [tx, database] = [ambientTransaction(), participantOf(self)]
    if (!tx || !database) return call()
    return inBranch(tx, database, work as (session: unknown) => unknown).catch((error: unknown) => {
      // MongoDB has no savepoints that could undo only this work.
      tx.abortWith(toError(error))
      throw error
    })
  })
}
