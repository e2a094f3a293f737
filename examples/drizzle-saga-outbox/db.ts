import { Concordat } from 'concordat'
import { outbox } from 'concordat/messages'
import { postgres } from 'concordat/postgres'
import { sagas } from 'concordat/saga'
import { drizzle } from 'drizzle-orm/node-postgres'
import pg from 'pg'
import { publish } from './publish.ts'

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL })
pool.on('error', (error) => console.error(error.message)) // without this, pg crashes when an idle connection breaks

const shop = postgres(pool, { name: 'shop' })
export const db = drizzle(shop.pool)
export const concordat = new Concordat({ decideIn: shop })
export const workflows = sagas(concordat, { name: 'shop', database: shop })
export const events = outbox(concordat, { database: shop, name: 'shop', publish })

/** The order matters: each of these uses the ones after it. */
export async function close() {
  await workflows.close()
  await events.close()
  await concordat.close()
  await pool.end()
}
