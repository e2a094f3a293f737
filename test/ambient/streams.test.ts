// @module-tag slow
// @module-tag mariadb
import { Readable } from 'node:stream'
import { setTimeout } from 'node:timers/promises'
import mysql2 from 'mysql2'
import pg from 'pg'
import Cursor from 'pg-cursor'
import QueryStream from 'pg-query-stream'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { deferred } from '../../src/base/index.ts'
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

function open(strict: boolean) {
  const flights = postgres(new pg.Pool({ connectionString: world.firstUrl, max: 20 }), { name: 'flights' })
  const hotels = mysql(mysql2.createPool({ uri: world.eastUrl! }), { name: 'hotels' })
  // No timeout ends a stalled transaction before its test fails.
  const concordat = new Concordat({
    decideIn: flights,
    resources: [hotels],
    create: true,
    strict,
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
  const readers: { rows: () => AsyncIterable<unknown>; send: () => Promise<unknown> }[] = [
    { rows: cursor, send: () => flights.query('SELECT 1') },
    { rows: stream, send: () => flights.query('SELECT 1') },
    { rows: stream, send: () => Readable.from(cursor()).toArray() },
    {
      rows: () => hotels.pool.query('SELECT seq FROM seq_1_to_500').stream(),
      send: () => hotels.pool.promise().query('SELECT 1'),
    },
  ]
  return { concordat, flights, hotels, client, readers }
}

test('under strict, a statement that is awaited inside a stream aborts the transaction without a retry', async () => {
  const { concordat, flights, client, readers } = open(true)
  const works = readers.map(({ rows, send }) => async () => {
    for await (const _ of rows()) await send()
  })
  works.push(async () => {
    ;(await client()).query(new Cursor(SERIES))
    await flights.query('SELECT 1')
  })
  let attempts = 0
  const run = (work: () => Promise<void>) =>
    concordat.transaction({ attempts: 2 }, () =>
      flights.query('INSERT INTO notes VALUES ($1)', [`stalled ${++attempts}`]).then(work),
    )
  for (const error of await Promise.all(works.map((work) => failure(run(work)))))
    expect(error).toMatchObject({ code: 'UNSAFE_CALL', message: expect.stringContaining('was not read') })
  expect([attempts, await world.notes('stalled')]).toEqual([works.length, []])
})

test('a slow reader that blocks nothing, a slow query and a stream that has ended are not refused', async () => {
  const { concordat, flights, client, readers } = open(true)
  const linger = () => setTimeout(5_500)
  const works = readers.flatMap(({ rows, send }) => [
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
  await expect(Promise.all(works.map((work) => concordat.transaction(work)))).resolves.toHaveLength(works.length)
})

test('without strict, a reader that keeps a statement waiting causes a warning, and may continue', async () => {
  const { concordat, flights, client } = open(false)
  const warned = deferred()
  const listen = ({ message }: Error) => message.includes('was not read') && warned.resolve()
  process.on('warning', listen)
  onTestFinished(() => void process.off('warning', listen))
  await concordat.transaction(async () => {
    const rows = (await client()).query(new Cursor(SERIES))
    await Promise.all([flights.query("INSERT INTO notes VALUES ('waited')"), warned.promise.then(() => rows.close())])
  })
  expect(await world.notes('waited')).toEqual(['waited'])
})

test("P10: under strict, a statement's infileStreamFactory works in its transaction", async () => {
  const { concordat, flights, hotels } = open(true)
  async function* lines() {
    await flights.query("INSERT INTO notes VALUES ('loaded from')")
    yield Buffer.from('loaded into\n')
  }
  const sql = "LOAD DATA LOCAL INFILE 'rows' INTO TABLE notes"
  const load = () => hotels.pool.promise().query({ sql, infileStreamFactory: () => Readable.from(lines()) })
  await expect(concordat.transaction(() => load().then(() => Promise.reject(new Error('sold out'))))).rejects.toThrow(
    'sold out',
  )
  expect(await world.notes('loaded')).toEqual([])
  await concordat.transaction(load)
  expect((await world.notes('loaded')).toSorted()).toEqual(['loaded from', 'loaded into'])
})
