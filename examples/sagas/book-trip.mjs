// Books a seat and pays for it: node book-trip.mjs Ann 7
// Kill it while it pays, and run it again: the seat is not taken twice, and the payment has the same key.
import { setTimeout as pause } from 'node:timers/promises'
import { Concordat } from 'concordat'
import { postgres } from 'concordat/postgres'
import { Refused, sagas } from 'concordat/saga'
import pg from 'pg'

const [guest = 'Ann', seat = '7'] = process.argv.slice(2)
const pool = new pg.Pool({ connectionString: process.env.DATABASE ?? 'postgres://postgres@localhost:5432/postgres' })
const flights = postgres(pool, { name: 'flights' })
await flights.query('create table if not exists seats (id int primary key, guest text not null)')

async function takeSeat(trip) {
  await flights.query('insert into seats values ($1, $2)', [trip.seat, trip.guest])
  console.log(`taking seat ${trip.seat}`)
}

async function freeSeat(trip) {
  await flights.query('delete from seats where id = $1', [trip.seat])
  console.log(`freeing seat ${trip.seat}`)
}

async function charge(trip, key) {
  console.log(`paying with the key ${key}`)
  await pause(3_000) // call your payment provider here
  if (trip.guest === 'Bob') throw new Refused('the card was declined')
  return 'a receipt'
}

const concordat = new Concordat({ decideIn: flights })
const trips = sagas(concordat, { name: 'travel', database: flights, create: true })

const bookTrip = trips.define('book-trip', async (saga, trip) => {
  await saga.step('seat', () => takeSeat(trip), { compensate: () => freeSeat(trip) })
  return saga.call('pay', ({ key }) => charge(trip, key))
})

await trips.start() // runs sagas in this process, including those of dead processes
try {
  // The id names this one booking. With the same id, the saga never does its work twice.
  const receipt = await bookTrip.run(`${guest}-${seat}`, { guest, seat: Number(seat) })
  console.log(`booked, with ${receipt}`)
} catch (error) {
  console.log(`not booked: ${error.cause?.message ?? error.message}`)
}
await trips.close()
await concordat.close()
await pool.end()
