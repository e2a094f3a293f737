import { Concordat } from 'concordat'
import { postgres } from 'concordat/postgres'
import pg from 'pg'

/** The test of hot reloading changes this number. */
export const edition = 1

export function connect() {
  const pool = (connectionString) => new pg.Pool({ connectionString, max: 3, allowExitOnIdle: true })
  const flights = postgres(pool(process.env.FLIGHTS_URL), { name: 'flights' })
  const hotels = postgres(pool(process.env.HOTELS_URL), { name: 'hotels' })
  const resources = [flights, hotels]
  return { resources, concordat: new Concordat({ decideIn: flights, resources, create: true }) }
}

/** Commits one booking for `guest`, and rolls a second one back. */
export async function book({ concordat, resources }, guest) {
  const insert = async () => {
    for (const database of resources) await database.query('insert into bookings values ($1)', [guest])
  }
  await concordat.transaction(insert)
  const cancelled = new Error('cancelled')
  await concordat
    .transaction(() => insert().then(() => Promise.reject(cancelled)))
    .catch((error) => {
      if (error !== cancelled) throw error
    })
}
