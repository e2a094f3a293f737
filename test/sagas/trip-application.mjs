// One process that books a trip, with a step in each database.
import { setTimeout as pause } from 'node:timers/promises'
import { sagas } from 'concordat/saga'
import { concordat, flights, resources } from './mortal-process.mjs'

const { PAUSE_MS = '0' } = process.env
const trips = sagas(concordat, { name: 'test', database: flights, create: true })

const trip = trips.define('trip', async (saga) => {
  for (const database of resources) {
    await saga.step(database.name, async () => {
      await database.query("insert into booked values ('a place')")
      console.log(`works in ${database.name}`)
      if (process.env.FREEZES) process.kill(process.pid, 'SIGSTOP')
      await pause(Number(PAUSE_MS))
    })
  }
  return 'booked'
})
await trips.start()
process.once('SIGTERM', async () => {
  console.log('closing')
  await trips.close()
  process.exit()
})
console.log(await trip.run('one', {}))
await trips.close()
await concordat.close()
process.exit()
