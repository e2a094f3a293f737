// @module-tag slow
// @module-tag mariadb
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { setTimeout } from 'node:timers/promises'
import mysql2 from 'mysql2'
import pg from 'pg'
import copy from 'pg-copy-streams'
import Cursor from 'pg-cursor'
import QueryStream from 'pg-query-stream'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { Concordat, currentTransaction } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { failure } from '../support/fixtures.support.ts'
import { AmbientWorld } from './ambient.support.ts'

let world: AmbientWorld
beforeAll(async () => {
  world = await AmbientWorld.start()
})
afterAll(() => world?.close())

const SERIES = 'SELECT generate_series(1, 500)'
const COPY_OUT = "COPY (SELECT repeat('x', 1000) FROM generate_series(1, 1000)) TO STDOUT"
const LOAD = "LOAD DATA LOCAL INFILE 'rows' INTO TABLE notes"

function open() {
  const flights = postgres(new pg.Pool({ connectionString: world.firstUrl, max: 40 }), { name: 'flights' })
  const hotels = mysql(mysql2.createPool({ uri: world.eastUrl!, connectionLimit: 20 }), { name: 'hotels' })
  // No timeout ends a stalled transaction before its test fails.
  const concordat = new Concordat({
    decideIn: flights,
    resources: [hotels],
    create: true,
    timeoutMs: 1_000_000,
  })
  onTestFinished(async () => {
    await concordat.close()
    // mysql2 reports a connection that is still being closed.
    await Promise.allSettled([flights.pool.end(), hotels.pool.promise().end()])
  })
  const client = () => currentTransaction()!.enlist(flights)
  async function* cursor() {
    const rows = (await client()).query(new Cursor(SERIES))
    try {
      while ((await rows.read(100)).length > 0) yield
    } finally {
      await rows.close()
    }
  }
  async function* stream() {
    yield* (await client()).query(new QueryStream(SERIES))
  }
  async function* copyOut() {
    yield* (await client()).query(copy.to(COPY_OUT))
  }
  const copyIn = async (lines: AsyncIterable<Buffer>) =>
    pipeline(lines, (await client()).query(copy.from('COPY notes FROM STDIN')))
  const load = (lines: AsyncIterable<Buffer>) =>
    hotels.pool.promise().query({ sql: LOAD, infileStreamFactory: () => Readable.from(lines) })
  /** Pauses the connection during `work`, at the first row of a query. */
  async function paused(work: () => Promise<unknown>) {
    const connection = (await currentTransaction()!.enlist(hotels)) as unknown as mysql2.Connection
    await new Promise((resolve, reject) => {
      const query = connection.query('SELECT seq FROM seq_1_to_500').on('error', reject)
      query
        .on('end', () => resolve(undefined))
        .once('result', () => {
          connection.pause()
          work().then(() => connection.resume(), reject)
        })
    })
  }
  const readers: { rows: () => AsyncIterable<unknown>; send: () => Promise<unknown> }[] = [
    { rows: cursor, send: () => flights.query('SELECT 1') },
    { rows: stream, send: () => flights.query('SELECT 1') },
    { rows: stream, send: () => Readable.from(cursor()).toArray() },
    {
      rows: () => hotels.pool.query('SELECT seq FROM seq_1_to_500').stream(),
      send: () => hotels.pool.promise().query('SELECT 1'),
    },
  ]
  return { concordat, flights, hotels, client, readers, stream, copyOut, copyIn, load, paused }
}

async function* lineAfter(work: () => Promise<unknown>) {
  await work()
  yield Buffer.from(`line ${randomUUID().slice(0, 8)}\n`)
}

test('a statement that is awaited inside a stream aborts the transaction without a retry', async () => {
  const { concordat, flights, hotels, client, readers, copyOut, copyIn, load, paused } = open()
  const works = readers.map(({ rows, send }) => async (): Promise<unknown> => {
    for await (const _ of rows()) await send()
    return undefined
  })
  works.push(async () => {
    ;(await client()).query(new Cursor(SERIES))
    await flights.query('SELECT 1')
  })
  const [inFlights, inHotels] = [() => flights.query('SELECT 1'), () => hotels.pool.promise().query('SELECT 1')]
  works.push(
    async () => {
      for await (const _ of copyOut()) await inFlights()
    },
    () => copyIn(lineAfter(inFlights)),
    () => load(lineAfter(inHotels)),
    () => paused(inHotels),
  )
  let attempts = 0
  const run = (work: () => Promise<unknown>) =>
    concordat.transaction({ attempts: 2 }, () =>
      flights.query('INSERT INTO notes VALUES ($1)', [`stalled ${++attempts}`]).then(work),
    )
  for (const error of await Promise.all(works.map((work) => failure(run(work)))))
    expect(error).toMatchObject({ code: 'UNSAFE_CALL', message: expect.stringContaining('was not read') })
  expect([attempts, await world.notes('stalled')]).toEqual([works.length, []])
})

test('the pause of an idle connection of mysql2 blocks neither a statement nor the commit', async () => {
  const { concordat, hotels } = open()
  const [rows] = await concordat.transaction(async () => {
    ;(await hotels.pool.promise().getConnection()).pause()
    return hotels.pool.promise().query('SELECT 1 AS n')
  })
  expect(rows).toEqual([{ n: 1 }])
})

test('a slow stream that blocks nothing or makes progress, a slow query and a stream that has ended are not refused', async () => {
  const { concordat, flights, hotels, client, readers, stream, copyOut, copyIn, load, paused } = open()
  const linger = () => setTimeout(5_500)
  const works: (() => Promise<unknown>)[] = readers.flatMap(({ rows, send }) => [
    async () => {
      const slow = linger()
      for await (const _ of rows()) await slow
    },
    async () => {
      for await (const _ of rows()) break
      await send().then(linger)
    },
    () => Readable.from(rows()).toArray().then(send).then(linger),
  ])
  works.push(async () => {
    const slow = (await client()).query(new Cursor('SELECT pg_sleep(5.5)'))
    await Promise.all([slow.read(2), flights.query('SELECT 1')])
  })
  const [inFlights, inHotels] = [() => flights.query('SELECT 1'), () => hotels.pool.promise().query('SELECT 1')]
  async function* trickle() {
    for (let line = 0; line < 55; line++) yield* lineAfter(() => setTimeout(100))
  }
  works.push(
    async () => {
      const session = await client()
      const cursors = [1, 2, 3].map(() => session.query(new Cursor(SERIES)))
      for await (const _ of trickle()) await cursors[0]!.read(1)
      for (const cursor of cursors) await cursor.read(1_000)
    },
    async () => {
      const [rows, steps] = [stream(), trickle()]
      await rows.next()
      const waiting = inFlights()
      for await (const _ of rows) await steps.next()
      await waiting
    },
    async () => {
      const slow = (await client()).query(copy.to('COPY (SELECT pg_sleep(5.5)) TO STDOUT'))
      await Promise.all([slow.toArray(), inFlights()])
    },
    () => Readable.from(copyOut()).toArray().then(inFlights).then(linger),
    () => Promise.all([copyIn(trickle()), client().then(inFlights)]),
    () => Promise.all([load(trickle()), inHotels()]),
    () => copyIn(lineAfter(linger)),
    () => load(lineAfter(linger)),
    () => paused(linger),
  )
  await expect(Promise.all(works.map((work) => concordat.transaction(work)))).resolves.toHaveLength(works.length)
})

test('a LOAD DATA that waits for the server is not refused', async () => {
  const { concordat, hotels } = open()
  const pool = hotels.pool.promise()
  await pool.query('CREATE TABLE gate (id int PRIMARY KEY, note longtext)')
  const holder = await pool.getConnection()
  await holder.query('BEGIN')
  await holder.query('INSERT INTO gate VALUES (0, NULL)')
  // More than the sockets can buffer.
  const lines = Array.from({ length: 400 }, (_, id) => Buffer.from(`${id}\t${'x'.repeat(50_000)}\n`))
  const load = { sql: "LOAD DATA LOCAL INFILE 'rows' INTO TABLE gate", infileStreamFactory: () => Readable.from(lines) }
  const loading = concordat.transaction(async () => {
    await pool.query('SET innodb_lock_wait_timeout = 1000')
    await Promise.all([pool.query(load), pool.query('SELECT 1')])
  })
  const unlock = () => holder.query('ROLLBACK').finally(() => holder.release())
  await Promise.all([loading, setTimeout(7_000).then(unlock)])
  expect((await pool.query('SELECT count(*) AS count FROM gate'))[0]).toEqual([{ count: 400 }])
})

test('a COPY stream that is read after its transaction was aborted ends without an uncaught error', async () => {
  const { concordat, client } = open()
  const controller = new AbortController()
  const opened = Promise.withResolvers<Readable>()
  const aborted = concordat.transaction({ signal: controller.signal }, async () => {
    const rows = (await client()).query(copy.to('COPY (SELECT generate_series(1, 300000)) TO STDOUT'))
    await once(rows, 'readable')
    opened.resolve(rows)
    await once(rows, 'error')
  })
  const rows = await opened.promise
  const failed = once(rows, 'error')
  controller.abort()
  await Promise.all([failure(aborted), failed])
  // Without the rest of its rows, it must not end as if it were complete.
  await expect(rows.toArray()).rejects.toMatchObject({ code: 'ERR_STREAM_PREMATURE_CLOSE' })
})

test("P10: a statement's infileStreamFactory works in its transaction", async () => {
  const { concordat, flights, hotels } = open()
  async function* lines() {
    await flights.query("INSERT INTO notes VALUES ('loaded from')")
    yield Buffer.from('loaded into\n')
  }
  const load = () => hotels.pool.promise().query({ sql: LOAD, infileStreamFactory: () => Readable.from(lines()) })
  await expect(concordat.transaction(() => load().then(() => Promise.reject(new Error('sold out'))))).rejects.toThrow(
    'sold out',
  )
  expect(await world.notes('loaded')).toEqual([])
  await concordat.transaction(load)
  expect((await world.notes('loaded')).toSorted()).toEqual(['loaded from', 'loaded into'])
})
