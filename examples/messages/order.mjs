// Stores an order and announces it: node order.mjs 4711
// Kill it while it publishes, and run it again without a number: the message is published again.
import { setTimeout as pause } from 'node:timers/promises'
import { Concordat } from 'concordat'
import { outbox } from 'concordat/messages'
import { postgres } from 'concordat/postgres'
import pg from 'pg'

const [order] = process.argv.slice(2)
const pool = new pg.Pool({ connectionString: process.env.DATABASE ?? 'postgres://postgres@localhost:5432/postgres' })
const shop = postgres(pool, { name: 'shop' })
await shop.query('create table if not exists orders (id int primary key)')

async function publish(messages) {
  console.log(`publishing ${messages.map(({ topic, body }) => `${topic} ${body}`).join(', ')}`)
  await pause(2_000) // send them to your broker here, and wait for its confirmation
  console.log('published')
}

const concordat = new Concordat({ decideIn: shop })
const events = outbox(concordat, { database: shop, name: 'shop', create: true, publish })
await events.start() // publishes the messages of this process and of all others

if (order !== undefined) {
  await concordat.transaction(async () => {
    await shop.query('insert into orders values ($1)', [order])
    await events.send({ topic: 'orders', key: order, value: { order } })
  })
}
while ((await events.list()).length > 0) await pause(100)
await events.close()
await concordat.close()
await pool.end()
