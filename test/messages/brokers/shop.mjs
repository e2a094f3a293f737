// An application that sells, and tells a broker of each sale. Tests kill it.
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { Concordat } from 'concordat'
import { outbox } from 'concordat/messages'
import { postgres } from 'concordat/postgres'
import pg from 'pg'
import { connectors } from './connectors.mjs'

const { broker, url, database, data, clients, sales, customers, dies } = JSON.parse(process.argv[2])
const load = createRequire(join(clients, 'package.json'))
const pool = new pg.Pool({ connectionString: database })
pool.on('error', () => {})
const shop = postgres(pool, { name: 'shop' })
const concordat = await Concordat.embedded({ data, resources: [shop] })
const publishToBroker = await connectors[broker](load, url)

const events = outbox(concordat, {
  database: shop,
  name: 'shop',
  table: 'concordat_outbox',
  create: true,
  publish: async (messages) => {
    const published = publishToBroker(messages)
    // Some of them are on their way.
    if (dies === 'while it publishes') setImmediate(() => process.kill(process.pid, 'SIGKILL'))
    await published
    if (dies === 'after it has published') process.kill(process.pid, 'SIGKILL')
    console.log('published')
  },
})

const sellTo = async (customer) => {
  for (let sale = 0; sale < sales; sale++) {
    await concordat.transaction(async () => {
      const { rows } = await shop.query(
        'insert into sales select $1, coalesce(max(number), 0) + 1 from sales where customer = $1 returning number',
        [customer],
      )
      await events.send({ topic: 'sales', key: customer, value: { customer, number: rows[0].number } })
    })
  }
}
const selling = () => Promise.all(customers.map(sellTo))
// Before it publishes: then the first batch has all of them.
if (dies !== undefined) await selling()
await events.start()
if (dies === undefined) await selling()
while ((await events.list()).length > 0) await pause(50)
console.log('done')
process.exit(0)
