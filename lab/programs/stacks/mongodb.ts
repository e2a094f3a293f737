// MongoDB has no SQL, savepoints or outbox, so its programs only write and read documents. See `withoutSql`.
import { MongoClient } from 'mongodb'
import { PlannedError } from '../trace.ts'
import type { Client, Untyped, Work } from './client.ts'
import type { Database } from './database.ts'

/** @param wrap calls `mongodb()` */
export function openMongodb(url: string, wrap: (client: MongoClient) => Untyped): Database {
  const client = new MongoClient(url, { monitorCommands: true })
  const bookings: Untyped = client.db().collection('bookings')
  const resource = wrap(client)
  const clientOf = (options: () => unknown): Client => ({
    handle: undefined,
    insert: async ({ id, who }) => bookings.insertOne({ _id: id, who }, await options()),
    async cursor(each) {
      for await (const _ of bookings.find({ _id: -1 }, await options())) await each()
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
  const pool: Client = { ...clientOf(() => resource.sessionOptions()), transaction }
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
