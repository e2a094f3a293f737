// MongoDB has no SQL, savepoints or outbox, so its programs only write and read documents. See `withoutSql`.
import { MongoClient } from 'mongodb'
import mongoose from 'mongoose'
import type { DriverName } from '../matrix.ts'
import { PlannedError } from '../trace.ts'
import type { Client, Entity, Untyped, Work } from './client.ts'
import type { Database } from './database.ts'

/** @param wrap calls `mongodb()` */
export async function openMongodb(
  driver: DriverName,
  url: string,
  wrap: (client: MongoClient) => Untyped,
): Promise<Database> {
  const Class = (driver === 'mongodb' ? MongoClient : mongoose.mongo.MongoClient) as typeof MongoClient
  const client = await new Class(url, { monitorCommands: true }).connect()
  const bookings: Untyped = client.db().collection('bookings')
  const resource = wrap(client)
  const clientOf = (options: () => unknown): Client => ({
    handle: undefined,
    root: client,
    insert: async ({ id, who }) => bookings.insertOne({ _id: id, who }, await options()),
    async cursor(each) {
      for await (const _ of bookings.find({ _id: -1 }, await options())) await each()
    },
    async openCursor() {
      const cursor = bookings.find({}, { ...Object(await options()), batchSize: 1 })
      await cursor.next()
      return () => cursor.close()
    },
    sql: () => Promise.reject(new TypeError('MongoDB has no SQL')),
  })
  const ofConnection = (session: unknown): Client => clientOf(() => ({ session }))
  const transaction = (work: Work): Promise<void> =>
    client.withSession(async (session) => {
      session.startTransaction()
      await work(ofConnection(session))
      // If its first command was refused, the server does not know the transaction.
      await session.commitTransaction().catch(() => Promise.reject(new PlannedError()))
    })
  let Booking: Untyped
  /** A document of Mongoose, in an application that gives Concordat only the client. */
  const newEntity = (): Entity => {
    Booking ??= modelOver(client)
    const booking = new Booking()
    return { set: ({ id, who }) => booking.set({ _id: id, who }), save: async () => booking.who && booking.save() }
  }
  const edit: Client['edit'] = async ({ id, who }) => {
    Booking ??= modelOver(client)
    const booking = await Booking.findById(id)
    return async () => booking.set({ who }).save(await resource.sessionOptions())
  }
  const pool: Client = { ...clientOf(() => resource.sessionOptions()), transaction, newEntity, edit }
  return {
    resource,
    orm: pool,
    pool,
    original: clientOf(() => ({})),
    ofConnection,
    borrow: async () => ({ ...pool, release() {} }),
    close: () => client.close(),
  }
}

/** @param client must be connected */
function modelOver(client: Untyped): unknown {
  const schema = new mongoose.Schema({ _id: Number, who: String }, { autoCreate: false, autoIndex: false })
  return mongoose.createConnection().setClient(client).model('Booking', schema, 'bookings')
}
