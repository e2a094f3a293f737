// A service with rows in PostgreSQL and balances in a key-value store. It runs what was built, as transfer-service.mjs does.
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { joining } from 'concordat/joining'
import { kv } from 'concordat/kv'
import { postgres } from 'concordat/postgres'
import pg from 'pg'

const { coordinators, cluster, secret, url, accounts: participant } = JSON.parse(process.argv[2])
const pool = new pg.Pool({ connectionString: url, max: 12 })
pool.on('error', () => {})
const stock = postgres(pool, { name: 'stock' })
const accounts = kv(participant)
const joins = await joining({ coordinators, cluster, secret, resources: [stock] })

// Knows nothing of transactions.
async function pay(key, amount) {
  await accounts.add(key, amount)
  await accounts.put(`paid/${key}`, amount)
}

const server = createServer(
  joins.node(async (request, response) => {
    try {
      const { what, key, amount, enlists, status = 200 } = await json(request)
      if (what !== undefined) await stock.query('insert into entries values ($1)', [what])
      if (enlists) await (await joins.transaction(request).enlist(accounts)).add(key, amount)
      else await pay(key, amount)
      const left = await accounts.get(key)
      response.writeHead(status).end(String(left))
    } catch (error) {
      response.writeHead(500).end(String(error))
    }
  }),
)
server.listen(0, '127.0.0.1', () => console.log(server.address().port))
