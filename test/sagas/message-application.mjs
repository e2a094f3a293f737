// One process that books in each database for the message CONSUMES, sends one itself, and publishes by printing.
// WAITS holds its transaction open until its input ends. KILLED_AFTER names the output after which it kills itself.
import { once } from 'node:events'
import { writeSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { inbox, outbox } from 'concordat/messages'
import { concordat, flights, resources } from './mortal-process.mjs'

const { CONSUMES, WAITS, KILLED_AFTER } = process.env
const say = (...words) => {
  writeSync(1, `${words.join(' ')}\n`)
  if (words[0] === KILLED_AFTER) process.kill(process.pid, 'SIGKILL')
}
const publish = async (messages) => messages.map(({ id }) => say('published', id))
const events = outbox(concordat, {
  database: flights,
  name: 'shop',
  table: 'concordat_outbox',
  waitFor: resources.slice(1),
  create: true,
  publish,
})

const isNew = await inbox(concordat, { database: flights, name: 'shop', create: true }).once(CONSUMES, async () => {
  for (const database of resources) await database.query("insert into booked values ('a place')")
  say('sends', await events.send({ topic: 'trips', value: 'booked' }))
  if (WAITS) await once(process.stdin.resume(), 'end')
})
say(isNew ? 'consumed' : 'dropped')
await events.start()
while ((await events.list()).length > 0) await pause(20)
await events.close()
await concordat.close()
process.exit()
