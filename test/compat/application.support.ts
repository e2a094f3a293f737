// An application that books each txid in PostgreSQL and MariaDB. It runs on either release, so it uses only the public API.
// With a deciding database it also announces each booking through an outbox, and handles these messages (messages.support.ts).
// It reads requests from stdin and writes reports to stdout, as lines of JSON.
import { tracingChannel } from 'node:diagnostics_channel'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import type { Publish } from 'concordat/messages'
import mysql2 from 'mysql2/promise'
import pg from 'pg'

export interface Settings {
  /** The package to load. */
  readonly folder: string
  readonly urls: { readonly flights: string; readonly hotels: string }
  /** Without them, `flights` is the deciding database. */
  readonly coordinators?: readonly string[]
}

/** All branches are prepared before `decide`. The decision to commit is durable before `commit`. */
export type Step = 'decide' | 'commit'

export type Request =
  | { readonly kind: 'start' | 'pause' | 'close' }
  | { readonly kind: 'stall'; readonly before: Step }
  | { readonly kind: 'outcome'; readonly txid: string }

export type Report =
  | { readonly kind: 'ready'; readonly version: string }
  | { readonly kind: 'paused' }
  | { readonly kind: 'stalled'; readonly txid: string }
  /** `result` is `committed`, `cancelled` if the callback threw on purpose, or an error code. */
  | { readonly kind: 'result'; readonly txid: string | undefined; readonly result: string }
  | { readonly kind: 'outcome'; readonly txid: string; readonly outcome: string }

const CONCURRENCY = 2
/** Bounds the load, so that the test leaves CPU time for others. */
const THINK_MS = 50
const CANCEL_EVERY = 10
/** All replicas send with the same keys. */
const KEYS = 3
/** A new replica receives this many handled messages again, so that it meets ids that the other release has recorded. */
const REDELIVERED = 20
/** No transaction may time out, not even a stalled one. */
const TIMEOUT_MS = 600_000

const { folder, urls, coordinators } = JSON.parse(process.argv[2] ?? '') as Settings
// A package can import itself by its name.
const load = createRequire(join(folder, 'package.json'))
const { Concordat } = load('concordat') as typeof import('concordat')
const { postgres } = load('concordat/postgres') as typeof import('concordat/postgres')
const { mysql } = load('concordat/mysql') as typeof import('concordat/mysql')
const { inbox, outbox } = load('concordat/messages') as typeof import('concordat/messages')
const { version } = load('concordat/package.json') as { version: string }

const pgPool = new pg.Pool({ connectionString: urls.flights })
const mysqlPool = mysql2.createPool(urls.hotels)
const flights = postgres(pgPool, { name: 'flights' })
const hotels = mysql(mysqlPool, { name: 'hotels' })
const concordat =
  coordinators === undefined
    ? new Concordat({ decideIn: flights, resources: [flights, hotels], create: true })
    : new Concordat({ coordinators })
const hasMessages = coordinators === undefined
const events = outbox(concordat, { database: flights, name: 'bookings', create: true, publish })
const billing = inbox(concordat, { database: flights, name: 'billing', create: true })

const cancellation = new Error('the booking was cancelled')
let bookings = 0
let isPaused = true
let workers: Promise<void>[] = []
let isClosing = false
/** The txids of its bookings. Its other transactions handle messages. */
const booked = new Set<string>()

function report(line: Report): void {
  console.log(JSON.stringify(line))
}

async function book(): Promise<void> {
  const isCancelled = ++bookings % CANCEL_EVERY === 0
  const key = `route-${bookings % KEYS}`
  let txid: string | undefined
  try {
    await concordat.transaction({ timeoutMs: TIMEOUT_MS }, async (tx) => {
      txid = tx.txid
      booked.add(txid)
      await flights.query('INSERT INTO bookings VALUES ($1)', [txid])
      await hotels.query('INSERT INTO bookings VALUES (?)', [txid])
      if (hasMessages) await announce(txid, key)
      if (isCancelled) throw cancellation
    })
    report({ kind: 'result', txid, result: 'committed' })
  } catch (error) {
    const result = error === cancellation ? 'cancelled' : ((error as { code?: string }).code ?? String(error))
    report({ kind: 'result', txid, result })
  }
}

async function announce(txid: string, key: string): Promise<void> {
  const { rows } = await flights.query(
    'INSERT INTO counters VALUES ($1, 1) ON CONFLICT (key) DO UPDATE SET number = counters.number + 1 RETURNING number',
    [key],
  )
  await events.send({ topic: 'bookings', key, value: { txid, number: rows[0].number, sender: version } })
}

async function publish(messages: Parameters<Publish>[0]): Promise<void> {
  for (const { id, key, body } of messages) {
    const [rows] = await mysqlPool.query('SELECT 1 FROM bookings WHERE txid = ?', [JSON.parse(body).txid])
    const isEarly = (rows as unknown[]).length === 0
    await pgPool.query('INSERT INTO broker VALUES (DEFAULT, $1, $2, $3, $4, $5)', [id, key, body, version, isEarly])
  }
}

/** Every replica receives every message, so only the inbox prevents duplicates. */
async function consume(): Promise<void> {
  let after = (await pgPool.query('SELECT max(position) FROM handled')).rows[0].max - REDELIVERED
  while (!isClosing) {
    const { rows } = await pgPool.query('SELECT * FROM broker WHERE position > $1 ORDER BY position', [after])
    for (const { position, id, key, body } of rows) {
      const values = [position, body.txid, key, body.number]
      const record = () => flights.query('INSERT INTO handled VALUES (DEFAULT, $1, $2, $3, $4)', values)
      await concordat.transaction({ timeoutMs: TIMEOUT_MS }, () => billing.once(id, record))
      after = position
    }
    await pause(THINK_MS)
  }
}

async function work(): Promise<void> {
  while (!isPaused) {
    await book()
    await pause(THINK_MS)
  }
}

async function drain(): Promise<void> {
  isPaused = true
  await Promise.all(workers)
}

/** Blocks the whole process when a booking next reaches the step, until the test kills it. */
function stallBefore(step: Step): void {
  tracingChannel('concordat:step').start.subscribe((message) => {
    const { name, attributes } = message as { name: string; attributes: Record<string, string> }
    const txid = attributes['concordat.txid']!
    if (name !== `concordat.${step}` || !booked.has(txid)) return
    report({ kind: 'stalled', txid })
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, TIMEOUT_MS)
    process.exit(1)
  })
}

async function handle(request: Request): Promise<void> {
  switch (request.kind) {
    case 'start':
      isPaused = false
      workers = Array.from({ length: CONCURRENCY }, work)
      return
    case 'pause':
      await drain()
      return report({ kind: 'paused' })
    case 'stall':
      return stallBefore(request.before)
    case 'outcome':
      return report({ ...request, outcome: await concordat.outcome(request.txid, { timeoutMs: TIMEOUT_MS }) })
    case 'close':
      await drain()
      isClosing = true
      await consuming
      await events.close()
      await concordat.close()
      await Promise.all([pgPool.end(), mysqlPool.end()])
      process.stdin.destroy()
  }
}

if (hasMessages) await events.start()
const consuming = hasMessages && consume()
createInterface({ input: process.stdin }).on('line', (line) => handle(JSON.parse(line) as Request))
// The test is gone.
process.stdin.on('end', () => process.exit(1))
report({ kind: 'ready', version })
