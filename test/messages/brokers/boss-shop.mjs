// An application that sells, and gives pg-boss a job for each sale. The test kills it.
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { Concordat } from 'concordat'
import { postgres } from 'concordat/postgres'
import pg from 'pg'
import { joining } from '../../../examples/messages/pg-boss.mjs'

const { database, other, data, clients, sales } = JSON.parse(process.argv[2])
const module = createRequire(join(clients, 'package.json'))('pg-boss')
const PgBoss = module.PgBoss ?? module
const open = (connectionString, name) => {
  const pool = new pg.Pool({ connectionString })
  pool.on('error', () => {})
  return postgres(pool, { name })
}
const [shop, stock] = [open(database, 'shop'), open(other, 'stock')]
const boss = new PgBoss(database)
boss.on('error', () => {})
await boss.start()
await boss.createQueue('bills')
const concordat = await Concordat.embedded({ data, resources: [shop, stock] })

const sell = async (id) => {
  await boss.send('bills', { id }, joining(shop))
  await shop.query('insert into sales values ($1)', [id])
  await stock.query('insert into sales values ($1)', [id])
  // Every fifth customer changes his mind.
  if (id % 5 === 0) throw new Error('returned')
}
const { rows } = await shop.query('select coalesce(max(id), 0)::int as last from sales')
for (let sale = 1; sale <= sales; sale += 4) {
  const ids = [0, 1, 2, 3].map((beside) => rows[0].last + sale + beside)
  await Promise.allSettled(ids.map((id) => concordat.transaction(() => sell(id))))
  console.log('sold')
}
await concordat.close()
console.log('done')
process.exit(0)
