// `counting-application.mjs URL URL COORDINATORS DIRECTORY` prints what one transfer creates and sends in each mode, as JSON.
import { createHook } from 'node:async_hooks'
import { Concordat } from 'concordat'
import { postgres } from 'concordat/postgres'
import pg from 'pg'

const [leftUrl, rightUrl, coordinators, dataDir] = process.argv.slice(2)
/** The background work of a new log adds promises to about the first 25. */
const TRANSFERS = 150
const DELAY_MS_MIN = 2_000

let counts = { promises: 0, timers: 0, writes: 0, statements: 0 }
createHook({
  init(_id, type) {
    if (type === 'PROMISE') counts.promises += 1
    if (type === 'Timeout') counts.timers += 1
  },
}).enable()

function countingPool(connectionString) {
  // The pool's idle timeout would add a timer for each session.
  return new pg.Pool({ connectionString, idleTimeoutMillis: 0 }).on('connect', ({ connection }) => {
    connection.on('message', ({ name }) => {
      if (name === 'commandComplete') counts.statements += 1
    })
    const { stream } = connection
    for (const method of ['_write', '_writev']) {
      const write = stream[method]
      stream[method] = (...args) => {
        counts.writes += 1
        return write.apply(stream, args)
      }
    }
  })
}

/** The lowest counts of many transfers: others include work that depends on time, such as claims and scans. */
async function lowestCounts(concordat, ...databases) {
  // The clock is frozen, because on a slow machine every transfer would send probes, and the commit row separately.
  const nowMs = performance.now()
  performance.now = () => nowMs
  // Timers are delayed too. A periodic one would otherwise fire, and be created again, in each.
  const { setTimeout } = globalThis
  globalThis.setTimeout = (task, delayMs = 0, ...args) => setTimeout(task, Math.max(delayMs, DELAY_MS_MIN), ...args)
  const all = []
  while (all.length < TRANSFERS) {
    counts = { promises: 0, timers: 0, writes: 0, statements: 0 }
    await concordat.transaction(async () => {
      for (const database of databases) await database.query('update accounts set balance = balance + $1', [1])
    })
    all.push({ ...counts })
  }
  delete performance.now
  globalThis.setTimeout = setTimeout
  await concordat.close()
  return Object.fromEntries(Object.keys(counts).map((key) => [key, Math.min(...all.map((each) => each[key]))]))
}

const pools = [leftUrl, rightUrl].map(countingPool)
for (const pool of pools) {
  const client = await pool.connect()
  await client.query('create table accounts as select 0 as balance')
  // So that a branch gets a connection that is new.
  client.release(true)
}
const resources = pools.map((pool, index) => postgres(pool, { name: ['left', 'right'][index] }))
const [left] = resources
const result = {
  fleet: await lowestCounts(new Concordat({ coordinators }), ...resources),
  embedded: await lowestCounts(await Concordat.embedded({ data: dataDir, resources }), ...resources),
  oneDatabase: await lowestCounts(new Concordat({ decideIn: left, resources: [left] }), left),
  deciding: await lowestCounts(new Concordat({ decideIn: left, resources, create: true }), ...resources),
}
console.log(JSON.stringify(result))
await Promise.all(pools.map((pool) => pool.end()))
