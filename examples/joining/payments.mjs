// A service with a database of its own. SECRET=… DATABASE_URL=postgres://… PORT=8082 node payments.mjs
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { joining } from 'concordat/joining'
import { postgres } from 'concordat/postgres'
import pg from 'pg'

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL })
pool.on('error', (error) => console.error(error.message))
const accounts = postgres(pool, { name: 'accounts' })
await accounts.query('create table if not exists accounts (id text primary key, balance int not null)')
await accounts.query("insert into accounts values ('ada', 100), ('bob', 5) on conflict do nothing")

const joins = await joining({ name: 'payments', secret: process.env.SECRET, resources: [accounts], create: true })

async function charge(request, response) {
  try {
    const { who, amount } = await json(request)
    const sql = 'update accounts set balance = balance - $2 where id = $1 and balance >= $2'
    const charged = await accounts.query(sql, [who, amount])
    response.writeHead(charged.rowCount === 1 ? 200 : 402).end()
  } catch (error) {
    response.writeHead(500).end(error.message)
  }
}

const server = createServer(joins.node(charge))
server.listen(Number(process.env.PORT), '127.0.0.1', () => console.log(`payments listens on ${server.address().port}`))

process.on('SIGTERM', async () => {
  server.close()
  await joins.close()
  await pool.end()
})
