// A service with a database of its own. SECRET=… DATABASE_URL=postgres://… PORT=8081 node stock.mjs
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { joining } from 'concordat/joining'
import { postgres } from 'concordat/postgres'
import pg from 'pg'

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL })
pool.on('error', (error) => console.error(error.message))
const items = postgres(pool, { name: 'items' })
await items.query('create table if not exists items (id text primary key, free int not null)')
await items.query("insert into items values ('lamp', 5) on conflict do nothing")

const joins = await joining({ name: 'stock', secret: process.env.SECRET, resources: [items], create: true })

async function take(request, response) {
  try {
    const { item, count } = await json(request)
    const taken = await items.query('update items set free = free - $2 where id = $1 and free >= $2', [item, count])
    response.writeHead(taken.rowCount === 1 ? 200 : 409).end()
  } catch (error) {
    response.writeHead(500).end(error.message)
  }
}

const server = createServer(joins.node(take))
server.listen(Number(process.env.PORT), '127.0.0.1', () => console.log(`stock listens on ${server.address().port}`))

process.on('SIGTERM', async () => {
  server.close()
  await joins.close()
  await pool.end()
})
