// `batching-application.mjs POSTGRES-URL MARIADB-URL TIMERS` makes concurrent transfers, of which some fail, and prints what it saw as JSON.
import { EventEmitter, once } from 'node:events'
import { syncBuiltinESMExports } from 'node:module'
import { mock } from 'node:test'
import mysql2 from 'mysql2/promise'
import pg from 'pg'

const [postgresUrl, mariadbUrl, timers] = process.argv.slice(2)
const CALLERS = 16

const fakeTimers = () => {
  mock.timers.enable({ apis: ['setImmediate'] })
  syncBuiltinESMExports()
}
if (timers === 'faked before loading') fakeTimers()
const { Concordat } = await import('concordat')
const { mysql } = await import('concordat/mysql')
const { postgres } = await import('concordat/postgres')
if (timers === 'faked after loading') fakeTimers()

/** The statements that were still in their socket's buffer after the microtasks that wrote them. */
const held = { postgres: 0, mariadb: 0 }
function watch(kind, stream) {
  const { write } = stream
  stream.write = (...args) => {
    process.nextTick(() => {
      if (stream.writableCorked > 0) held[kind] += 1
    })
    return write.apply(stream, args)
  }
}

const pgPool = new pg.Pool({ connectionString: postgresUrl, max: 2 * CALLERS }).on('error', () => {})
pgPool.on('connect', ({ connection }) => watch('postgres', connection.stream))
const mysqlPool = mysql2
  .createPool({ uri: mariadbUrl, connectionLimit: 2 * CALLERS })
  .on('connection', ({ stream }) => watch('mariadb', stream))
const [left, right] = [postgres(pgPool, { name: 'left' }), mysql(mysqlPool, { name: 'right' })]
for (const database of [left, right]) {
  await database.query('drop table if exists entries')
  await database.query('create table entries (caller int)')
}
const concordat = new Concordat({ decideIn: left, resources: [left, right], create: true })

function transfer(caller, last) {
  return concordat.transaction(async () => {
    await left.query('insert into entries values ($1)', [caller])
    await right.query('insert into entries values (?)', [caller])
    await last()
  })
}

const ENDINGS = [
  () => {},
  () => Promise.reject(new Error('sold out')),
  () => left.query('select pg_terminate_backend(pg_backend_pid())'),
  () => right.query('kill connection_id()'),
]
// Only the first writes are batched on every machine. So all kinds of endings come first, when every caller has its sessions.
const meeting = new EventEmitter().setMaxListeners(CALLERS)
function meet() {
  const met = once(meeting, 'complete')
  if (meeting.listenerCount('complete') === CALLERS) meeting.emit('complete')
  return met
}
await Promise.all(
  Array.from({ length: CALLERS }, async (_, caller) => {
    const first = () => meet().then(ENDINGS[caller % ENDINGS.length])
    for (const last of [first, ...ENDINGS]) await transfer(caller, last).catch(() => {})
  }),
)
const heldConcurrently = { ...held }

// Sessions that were lost no longer count as in use.
held.postgres = held.mariadb = 0
await transfer(CALLERS, ENDINGS[0])

const rows = [
  (await left.query('select * from entries')).rowCount,
  (await right.query('select * from entries'))[0].length,
]
console.log(JSON.stringify({ heldConcurrently, heldAlone: held, rows }))
await concordat.close()
await Promise.all([pgPool.end(), mysqlPool.end()])
