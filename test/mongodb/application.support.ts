// Books the id 1 in both databases, and kills itself at a crash point. Arguments: the two URLs and the point.
import { MongoClient } from 'mongodb'
import pg from 'pg'
import { armFailpoints } from '../../src/base/index.ts'
import { Concordat } from '../../src/client/index.ts'
import { mongodb } from '../../src/databases/mongodb/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'

const [ordersUrl, hotelsUrl, point] = process.argv.slice(2) as [string, string, string]
const client = new MongoClient(ordersUrl, { monitorCommands: true })
const orders = mongodb(client, { name: 'orders' })
const hotels = postgres(new pg.Pool({ connectionString: hotelsUrl }), { name: 'hotels' })
const concordat = new Concordat({ decideIn: orders, resources: [hotels], create: true })

armFailpoints(({ name }) => void (name === point && process.kill(process.pid, 'SIGKILL')))
await concordat.transaction({ timeoutMs: 120_000 }, async (tx) => {
  const bookings = client.db().collection<{ _id: number }>('bookings')
  await bookings.insertOne({ _id: 1 }, { session: await tx.enlist(orders) })
  await hotels.query('INSERT INTO bookings (id) VALUES (1)')
})
process.exit(1)
