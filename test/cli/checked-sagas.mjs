// The sagas of an application as a deploy would bring them. STEPS names the steps of a trip.
import { Concordat, outside } from 'concordat'
import { postgres } from 'concordat/postgres'
import { sagas } from 'concordat/saga'
import pg from 'pg'

const flights = postgres(new pg.Pool({ connectionString: process.env.DATABASE }), { name: 'flights' })
// Nothing connects to it, because a check needs no coordinator.
const concordat = new Concordat({ coordinators: ['127.0.0.1:1'] })
const trips = sagas(concordat, { name: 'test', database: flights, create: true })

const refuse = () => {
  throw new Error('a check has no effect')
}
const book = trips.define('book', async (saga) => {
  for (const step of process.env.STEPS.split(' ')) await saga.step(step, refuse, { compensate: refuse })
})
await trips.start()
if (process.env.BEGINS) await outside(() => book.begin('another', {}))
setInterval(() => {}, 1_000)
