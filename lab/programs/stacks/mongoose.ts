import mongoose from 'mongoose'
import { ambientTransaction } from '../../../src/databases/sql/context/context.ts'
import { PlannedError } from '../trace.ts'
import type { Client, Entity, Row, Untyped, Work } from './client.ts'
import type { Database } from './database.ts'

/** Only the client of a session passes one. */
interface Options {
  readonly session?: Untyped
}

type Insert = (document: { readonly _id: number; readonly who: string }, options: Options) => PromiseLike<unknown>

const SCHEMA_OPTIONS = { autoCreate: false, autoIndex: false, collection: 'bookings' }

/** Mongoose in its own idioms. @param entry the module `concordat/mongoose` */
export async function openMongoose(url: string, name: string, entry: Untyped): Promise<Database> {
  const connection: Untyped = await mongoose.createConnection(url, { monitorCommands: true }).asPromise()
  const Booking = connection.model('Booking', new mongoose.Schema({ _id: Number, who: String }, SCHEMA_OPTIONS))
  const resource = entry.mongooseDatabase(connection, { name })
  const idioms = idiomsOf(Booking)
  const newEntity = (): Entity => {
    const booking = new Booking()
    return { set: (row) => booking.set(documentOf(row)), save: async () => booking.who && booking.save() }
  }
  const clientOf = (options: Options): Client => ({
    handle: options.session,
    root: connection,
    newEntity,
    async insert(row, style) {
      // An upsert of the existing row would not fail.
      const index = row.id < 0 ? 0 : (row.id + style.length) % idioms.length
      await idioms[index]!(documentOf(row), { ...options })
    },
    async edit({ id, who }) {
      const booking = await Booking.findById(id, null, { ...options })
      if (booking === null) throw new RangeError(`findById() does not see the write ${id} of its own caller`)
      booking.who = who
      return () => booking.save()
    },
    async cursor(each, hasCallback) {
      const cursor = Booking.find({ _id: -1 }, null, { ...options }).cursor()
      if (hasCallback) return cursor.eachAsync(each)
      for await (const _ of cursor) await each()
    },
    sql: () => Promise.reject(new TypeError('MongoDB has no SQL')),
  })
  const ofConnection = (session: unknown): Client => clientOf({ session })
  // `connection.transaction()` would repeat the program after a transient error.
  const transaction = (work: Work): Promise<void> =>
    connection.getClient().withSession(async (session: Untyped) => {
      session.startTransaction()
      await work(ofConnection(session))
      await session.commitTransaction().catch(() => Promise.reject(new PlannedError()))
    })
  const orm: Client = { ...clientOf({}), transaction }
  const bookings = connection.getClient().db().collection('bookings')
  return {
    resource,
    orm,
    pool: orm,
    original: { ...orm, insert: async (row) => bookings.insertOne(documentOf(row)) },
    ofConnection,
    borrow: async () => ({ ...orm, release() {} }),
    close: () => connection.close(),
  }
}

function documentOf({ id, who }: Row): Parameters<Insert>[0] {
  return { _id: id, who }
}

/** The ways to create a document. */
function idiomsOf(Booking: Untyped): readonly Insert[] {
  /** Documents whose save was rolled back. A later attempt or program saves them again, under its own id. */
  const unsaved: Untyped[] = []
  const saveAgain: Insert = async (document, options) => {
    if (options.session !== undefined) return new Booking(document).save(options)
    const booking = unsaved.pop() ?? new Booking()
    await booking.set(document).save()
    ambientTransaction()?.hooks?.afterRollback(() => unsaved.push(booking))
  }
  const upsert =
    (method: string): Insert =>
    ({ _id, who }, options) =>
      Booking[method]({ _id }, { who }, { ...options, upsert: true })
  return [
    (document, options) => Booking.create([document], options),
    (document, options) => Booking.bulkWrite([{ insertOne: { document } }], options),
    (document, options) => Booking.insertMany([document], options),
    (document, options) => Booking.bulkSave([new Booking(document)], options),
    (document, options) => Booking.insertOne(document, options),
    (document, options) => Booking.db.bulkWrite([{ model: 'Booking', name: 'insertOne', document }], options),
    (document, options) => Booking.collection.insertOne(document, options),
    saveAgain,
    ...['updateOne', 'updateMany', 'replaceOne', 'findOneAndUpdate', 'findOneAndReplace'].map(upsert),
  ]
}
