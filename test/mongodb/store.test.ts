// @module-tag search
// @module-tag slow
import type { ClientSession, MongoClientOptions } from 'mongodb'
import { afterAll, describe } from 'vitest'
import { decisionStoreContract } from '../../lab/contracts/decision-store.contract.ts'
import { mongodb } from '../../src/databases/mongodb/index.ts'
import { connectMongodb, Shops } from './shop.support.ts'

const shops = new Shops()
afterAll(() => shops.close())

const OPTIONS: Readonly<Record<string, MongoClientOptions>> = {
  default: {},
  hostile: {
    readPreference: 'secondaryPreferred',
    readConcernLevel: 'available',
    w: 0,
    retryWrites: false,
    promoteLongs: false,
    promoteValues: false,
    maxPoolSize: 1,
    serverApi: { version: '1', strict: true, deprecationErrors: true },
  },
}

/** Before MongoDB 7.0, `create` fails if the collection exists. */
function ignoreExisting(error: { readonly codeName?: string }): void {
  if (error.codeName !== 'NamespaceExists') throw error
}

describe.each(Object.entries(OPTIONS))(`MongoDB with %s options`, { tags: ['mongodb'] }, (name, options) => {
  decisionStoreContract<ClientSession>(
    async () => {
      const url = (await shops.server()).url(name)
      const [client, admin] = [connectMongodb(url, options), connectMongodb(url)]
      const bookings = admin.db().collection<{ _id: number }>('bookings')
      await bookings.createIndex('guest')
      return {
        resource: mongodb(client, { name: 'orders' }),
        async migrate(schema) {
          for (const [, database, command] of schema.matchAll(/^db\.getSiblingDB\("(\w+)"\)\.runCommand\((.*)\);$/gm))
            await admin.db(database).command(JSON.parse(command!)).catch(ignoreExisting)
        },
        drop: async (table) => void (await admin.db().dropCollection(table)),
        async book(session, _id) {
          await client.db().collection<{ _id: number }>('bookings').insertOne({ _id }, { session })
        },
        isBooked: async (_id) => (await bookings.findOne({ _id })) !== null,
      }
    },
    { ignoresIdleLimit: 'MongoDB has one limit for all transactions, transactionLifetimeLimitSeconds' },
  )
})
