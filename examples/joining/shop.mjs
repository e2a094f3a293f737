// The caller: it records a sale in its own database, takes the goods, and charges the customer. All of it commits, or none.
// SECRET=… DATABASE_URL=postgres://… STOCK=http://127.0.0.1:8081 PAYMENTS=http://127.0.0.1:8082 PORT=8080 node shop.mjs
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { Concordat, service } from 'concordat'
import { postgres } from 'concordat/postgres'
import pg from 'pg'

const { SECRET, STOCK, PAYMENTS } = process.env
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL })
pool.on('error', (error) => console.error(error.message))
const orders = postgres(pool, { name: 'orders' })
await orders.query('create table if not exists sales (who text, item text, count int)')

const stock = service('stock', { url: `${STOCK}/concordat` })
const payments = service('payments', { url: `${PAYMENTS}/concordat` })
const concordat = new Concordat({ decideIn: orders, resources: [stock, payments], secret: SECRET, create: true })

const post = (body) => ({ method: 'POST', body: JSON.stringify(body) })

function checkout({ who, item, count }) {
  return concordat.transaction({ attempts: 3 }, async (tx) => {
    await orders.query('insert into sales values ($1, $2, $3)', [who, item, count])
    if (!(await tx.fetch(STOCK, post({ item, count }))).ok) throw new Error('sold out')
    if (!(await tx.fetch(PAYMENTS, post({ who, amount: 10 * count }))).ok) throw new Error('declined')
  })
}

const server = createServer(async (request, response) => {
  try {
    await checkout(await json(request))
    response.end('bought\n')
  } catch (error) {
    response.writeHead(409).end(`not bought: ${error.message}\n`)
  }
})
server.listen(Number(process.env.PORT), '127.0.0.1', () => console.log(`shop listens on ${server.address().port}`))

process.on('SIGTERM', async () => {
  server.close()
  await concordat.close()
  await pool.end()
})
