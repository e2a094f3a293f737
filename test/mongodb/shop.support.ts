import { type Collection, type Document, MongoClient, type MongoClientOptions } from 'mongodb'
import { onTestFinished } from 'vitest'
import { LocalMongodb } from '../../lab/support/databases/mongodb.ts'
import { Concordat, type DecidingDatabaseOptions, type Transaction } from '../../src/client/index.ts'
import { mongodb } from '../../src/databases/mongodb/index.ts'
import { connect, Servers } from '../deciding-database/deployment.support.ts'

export function connectMongodb(url: string, options: MongoClientOptions = {}): MongoClient {
  const client = new MongoClient(url, { monitorCommands: true, ...options })
  onTestFinished(() => client.close())
  return client
}

export function collectWarnings(): readonly string[] {
  const warnings: string[] = []
  const listener = ({ name, message }: Error): void => void (name === 'ConcordatWarning' && warnings.push(message))
  process.on('warning', listener)
  onTestFinished(() => void process.off('warning', listener))
  return warnings
}

export type Shop = Awaited<ReturnType<Shops['open']>>

/** The servers of one test file. */
export class Shops {
  readonly #servers = new Servers()
  #mongodb: Promise<LocalMongodb> | undefined
  #count = 0

  server(): Promise<LocalMongodb> {
    this.#mongodb ??= LocalMongodb.start()
    return this.#mongodb
  }

  async close(): Promise<void> {
    await Promise.all([this.#servers.close(), this.#mongodb?.then((server) => server.stop())])
  }

  /** An application with new databases: `orders` in MongoDB decides, and `hotels` in PostgreSQL prepares. */
  async open(options: Partial<DecidingDatabaseOptions> = {}) {
    const [server, preparing] = await Promise.all([this.server(), this.#servers.preparing()])
    const appName = `shop_${++this.#count}`
    const [ordersUrl, hotelsUrl] = [server.url(appName), await this.#servers.database('pg', preparing)]
    const client = connectMongodb(ordersUrl, { appName })
    const collection: Collection<{ _id: number }> = await client.db().createCollection('bookings')
    const orders = mongodb(client, { name: 'orders' })
    const hotels = connect('pg', hotelsUrl, 'hotels')
    const warnings: string[] = []
    const ignore = (): void => {}
    const warn = (_: object, message: string): void => void warnings.push(message)
    const logger = { debug: ignore, info: ignore, error: ignore, warn }
    const concordat = new Concordat({
      decideIn: orders,
      resources: [hotels.resource],
      create: true,
      logger,
      ...options,
    })
    onTestFinished(() => concordat.close())
    const stay = (id: number) => hotels.query(`INSERT INTO bookings (id) VALUES (${id})`)
    const order = async (_id: number) => collection.insertOne({ _id }, await orders.sessionOptions())

    return {
      ...{ server, ordersUrl, hotelsUrl, client, collection, orders, hotels, concordat, warnings, stay, order },

      /** Inserts this id in both databases, and then runs `more`. @returns the txid */
      book: (id: number, more: (tx: Transaction) => unknown = ignore): Promise<string> =>
        concordat.transaction(async (tx) => {
          await stay(id)
          await order(id)
          await more(tx)
          return tx.txid
        }),

      /** The ids in both databases, and the number of prepared branches. */
      state: async () => ({
        orders: (await collection.find().sort('_id').toArray()).map(({ _id }) => _id),
        hotels: (await hotels.query('SELECT id FROM bookings ORDER BY id')).map(({ id }) => id),
        prepared: (await hotels.resource.inDoubt.list()).length,
      }),

      /** Lets the server fail commands of this application. @returns a function that ends it */
      async fail(command: string, data: Document, mode: unknown = { times: 1 }) {
        const end = () => server.admin({ configureFailPoint: 'failCommand', mode: 'off' }).then(ignore)
        onTestFinished(end)
        await server.admin({
          configureFailPoint: 'failCommand',
          mode,
          data: { failCommands: [command], appName, ...data },
        })
        return end
      },
    }
  }
}

/** What `Shop.state` returns when both databases have these ids, and nothing is prepared. */
export function both(...ids: readonly number[]): object {
  return { orders: ids, hotels: ids, prepared: 0 }
}
