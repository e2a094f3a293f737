// A payment service that keeps its journal in its own database. Any number of instances can run:
// COORDINATORS=… CLUSTER=trips DATABASE=postgres://… PORT=8081 node payments-postgres.mjs
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { participant, postgresJournal } from 'concordat/participant'
import pg from 'pg'

const { COORDINATORS, CLUSTER, DATABASE, PORT } = process.env
const pool = new pg.Pool({ connectionString: DATABASE })
pool.on('error', (error) => console.error(error.message))
await pool.query(`
  create table if not exists accounts (id text primary key, balance integer not null);
  create table if not exists payments (gid text primary key, account text not null, amount integer not null, state text not null);
`)

async function recordPayment(sql, gid, account, amount) {
  await sql.query("insert into payments values ($1, $2, $3, 'asked')", [gid, account, amount])
}

async function holdMoney(sql, gid) {
  const taken = await sql.query(
    `update accounts set balance = balance - amount from payments
     where gid = $1 and id = account and balance >= amount`,
    [gid],
  )
  if (taken.rowCount === 0) throw new Error('there is not enough money')
  await sql.query("update payments set state = 'held' where gid = $1", [gid])
}

async function book(sql, gid) {
  await sql.query("update payments set state = 'booked' where gid = $1", [gid])
}

async function returnMoney(sql, gid) {
  await sql.query(
    `with dropped as (delete from payments where gid = $1 returning account, amount, state)
     update accounts set balance = balance + amount from dropped where id = account and state = 'held'`,
    [gid],
  )
}

const payments = await participant({
  name: 'payments',
  coordinators: COORDINATORS,
  cluster: CLUSTER,
  journal: postgresJournal(pool, { create: true }),
  prepare: ({ gid }, sql) => holdMoney(sql, gid), // throws to vote abort
  commit: ({ gid }, sql) => book(sql, gid),
  abort: ({ gid }, sql) => returnMoney(sql, gid),
})

const server = createServer(async (request, response) => {
  try {
    const { account, amount } = await json(request)
    const ticket = request.headers['concordat-tx'] ?? ''
    await payments.work(ticket, ({ gid }, sql) => recordPayment(sql, gid, account, amount))
    response.end('noted')
  } catch (error) {
    response.writeHead(409).end(error.message)
  }
})
server.listen(Number(PORT), '127.0.0.1', () => console.log(`payments listens on ${server.address().port}`))

process.on('SIGTERM', async () => {
  server.close()
  await payments.close()
  await pool.end()
})
