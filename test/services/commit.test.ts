// Services that join a caller with a deciding database. No coordinator runs.
import { buffer } from 'node:stream/consumers'
import express from 'express'
import Fastify from 'fastify'
import { Hono } from 'hono'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { SECRET } from '../../lab/support/joined-call.ts'
import { service } from '../../src/client/index.ts'
import { type Joining, joining } from '../../src/participant/joining/index.ts'
import { connect, eachDriver, Servers } from '../deciding-database/deployment.support.ts'
import { serve } from '../joining/joining.support.ts'
import { failure } from '../support/fixtures.support.ts'
import { book, call, callerOf, databaseFor, idsIn, startService } from './shop.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

eachDriver(['pg'])('without a fleet, with %s', (driver) => {
  async function open() {
    const stock = await startService(servers, driver, 'stock')
    const payments = await startService(servers, driver, 'payments')
    const { concordat, orders } = (await callerOf(servers, driver, [stock, payments]))()
    const ids = () => Promise.all([orders, stock.database, payments.database].map(idsIn))
    return { concordat, orders, stock, payments, ids }
  }

  test('P1: a caller, its service and the service below have all committed when transaction() returns, or none has', async () => {
    const { concordat, orders, stock, payments, ids } = await open()
    const checkout = (id: number, status: number, last = () => {}) =>
      concordat.transaction(async (tx) => {
        await orders.book(id)
        await call(tx, stock, { ...book(id), call: { url: payments.url, work: { ...book(id), status } } })
        last()
      })
    await checkout(1, 200)
    expect(await ids()).toEqual([[1], [1], [1]])
    expect(await failure(checkout(2, 402))).toMatchObject({ reason: 'callFailed', retryable: false })
    await expect(checkout(3, 200, () => expect.unreachable('declined'))).rejects.toThrow('declined')
    expect([await ids(), await stock.prepared(), await payments.prepared()]).toEqual([[[1], [1], [1]], [], []])
  })

  test('a call that writes costs one more request, and one that reads costs none and keeps no connection', async () => {
    const { concordat, stock, payments, ids } = await open()
    await concordat.transaction(async (tx) => {
      for (let count = 0; count < 12; count++) await call(tx, payments, { sql: 'SELECT id FROM bookings' })
      await call(tx, stock, book(1))
    })
    const others = ({ requests }: typeof stock) => requests.filter((path) => !/^\/$|in-doubt$/.test(path))
    expect([others(stock), others(payments), await ids()]).toEqual([['/concordat/v1/commit'], [], [[], [1], []]])
  })

  test('P10: a service in which the transaction has written refuses a further call, unless that is independent', async () => {
    const { concordat, stock, payments, ids } = await open()
    const twice = (second: Parameters<typeof call>[2], options = {}, to = stock) =>
      concordat.transaction({ attempts: 3 }, async (tx) => {
        await call(tx, stock, book(1))
        await call(tx, to, second, options)
      })
    const refusal = { retryable: false, message: expect.stringMatching(/JOIN_WRITTEN.*independent/) }
    expect(await failure(twice({ sql: 'SELECT id FROM bookings' }))).toMatchObject(refusal)
    expect(await failure(twice({ call: { url: stock.url, work: book(2) } }, {}, payments))).toMatchObject(refusal)
    expect(stock.handled).toBe(2)
    expect(await failure(twice(book(1), { independent: true }))).toMatchObject({
      retryable: false,
      message: expect.stringContaining('change the same rows in one call only'),
    })
    await twice(book(2), { independent: true })
    expect(await ids()).toEqual([[], [1, 2], []])
  })

  test('P1: a failed optional call leaves nothing, although the service below it has prepared', async () => {
    const { concordat, orders, stock, payments, ids } = await open()
    const txid = await concordat.transaction(async (tx) => {
      await orders.book(1)
      const work = { ...book(1), call: { url: payments.url, work: book(1) }, status: 409 }
      expect((await call(tx, stock, work, { optional: true })).status).toBe(409)
      expect(await payments.prepared()).toHaveLength(1)
      return tx.txid
    })
    await expect.poll(() => payments.prepared()).toEqual([])
    expect([await ids(), await concordat.outcome(txid)]).toEqual([[[1], [], []], 'committed'])
  })

  test('P7: a deadlock between two services ends by the lock timeout, and attempts then commits both', async () => {
    const [stock, payments] = [
      await startService(servers, driver, 'stock', { lockTimeoutMs: 300 }),
      await startService(servers, driver, 'payments', { lockTimeoutMs: 300 }),
    ]
    for (const { database } of [stock, payments]) await database.query('INSERT INTO bookings VALUES (1, 0)')
    const { concordat } = (await callerOf(servers, driver, [stock, payments]))()
    const [both, work] = [Promise.withResolvers<void>(), { sql: 'UPDATE bookings SET guest = guest + 1' }]
    let firstCalls = 0
    const checkout = (first: typeof stock, second: typeof stock) =>
      concordat.transaction({ attempts: 20 }, async (tx) => {
        await call(tx, first, work)
        if (++firstCalls === 2) both.resolve()
        await both.promise
        // The handler answers its error with 409, which must not pass for its own refusal.
        if (!(await call(tx, second, work)).ok) throw new Error('sold out')
      })
    await Promise.all([checkout(stock, payments), checkout(payments, stock)])
    expect(firstCalls).toBeGreaterThan(2)
    for (const { database } of [stock, payments])
      expect(await database.query('SELECT guest FROM bookings')).toMatchObject([{ guest: 2 }])
  })

  test('P7: a commit gets through although plain queries that wait for its row fill every pool', async () => {
    const stock = await startService(servers, driver, 'stock', { max: 2 })
    const { concordat } = (await callerOf(servers, driver, [stock]))()
    const sql = 'UPDATE bookings SET guest = guest + 1'
    await stock.database.query('INSERT INTO bookings VALUES (1, 0)')
    const prepared = Promise.withResolvers<void>()
    const waiters = prepared.promise.then(() =>
      Promise.all(stock.replicas.flatMap(({ database }) => [1, 2, 3].map(() => database.query(sql)))),
    )
    await concordat.transaction((tx) => call(tx, stock, { sql }).then(() => prepared.resolve()))
    await waiters
    expect(await stock.database.query('SELECT guest FROM bookings')).toMatchObject([{ guest: 7 }])
  })

  test('the hooks of a handler follow its own execution, even if it used no database', async () => {
    const { concordat, stock } = await open()
    const events: string[] = []
    stock.also = (_, tx) => {
      const execution = stock.handled
      tx.afterCommit(() => void events.push(`${execution} committed`))
      tx.afterRollback(() => void events.push(`${execution} rolled back`))
    }
    stock.proxy = (path, forward) => (path === '/' ? forward().then(forward) : forward())
    await concordat.transaction((tx) => call(tx, stock, {}))
    await concordat.resolve()
    await expect.poll(() => events.toSorted()).toEqual(['1 rolled back', '2 committed'])
  })

  test('P1: with a list in decideIn, each shard decides for the services of its transactions', async () => {
    const stock = await startService(servers, driver, 'stock')
    const shards = [
      connect(driver, await databaseFor(servers, driver), 'east'),
      connect(driver, await databaseFor(servers, driver), 'west'),
    ]
    const replica = await callerOf(servers, driver, [stock])
    const decideIn = shards.map(({ resource }) => resource)
    const { concordat } = replica({ decideIn })
    for (const [id, shard] of shards.entries())
      await concordat.transaction(async (tx) => [await shard.book(id), await call(tx, stock, book(id))])
    await concordat.transaction(async (tx) => {
      await shards[1]!.book(2)
      await call(tx, stock, book(2))
      await shards[0]!.book(2)
    })
    expect(await Promise.all([...shards, stock.database].map(idsIn))).toEqual([
      [0, 2],
      [1, 2],
      [0, 1, 2],
    ])
  })
})

const FRAMEWORKS: Record<string, (joins: Joining, work: () => Promise<unknown>) => Promise<string>> = {
  Express: (joins, work) =>
    serve(
      express()
        .use(joins.express())
        .post('/', async (_, response) => response.json(await work())),
    ),
  'Express, after its body parser': (joins, work) =>
    serve(
      express()
        .use(express.json())
        .use(joins.express())
        .post('/', async (_, response) => response.json(await work())),
    ),
  async Fastify(joins, work) {
    const app = Fastify().register(joins.fastify()).post('/', work)
    onTestFinished(() => app.close())
    return `${await app.listen({ host: '127.0.0.1', port: 0 })}/`
  },
  Hono(joins, work) {
    const { fetch } = new Hono().use(joins.hono()).post('/', async (context) => context.json([await work()]))
    return serve(async (from, to) => {
      const init = { method: from.method!, headers: from.headers as Record<string, string> }
      const body = from.method === 'POST' ? await buffer(from) : null
      const answer = await fetch(new Request(`http://stock.test${from.url}`, { ...init, body }))
      to.writeHead(answer.status, Object.fromEntries(answer.headers)).end(await answer.text())
    })
  },
}

async function openBare(start: (joins: Joining, work: () => Promise<unknown>) => Promise<string>) {
  const database = connect('pg', await databaseFor(servers, 'pg'), 'items')
  const other = connect('pg', await databaseFor(servers, 'pg'), 'parts')
  const joins = await joining({ name: 'stock', secret: SECRET, resources: [database.resource, other.resource] })
  onTestFinished(() => joins.close())
  const work = async () => ({ done: [await database.book(1), await other.book(2)].length })
  const url = await start(joins, work)
  const { concordat } = (await callerOf(servers, 'pg', [{ listed: service('stock', { url: `${url}concordat/` }) }]))()
  return { concordat, joins, url, work, ids: () => Promise.all([database, other].map(idsIn)) }
}

test.for(Object.entries(FRAMEWORKS))('%s serves the endpoints for both databases of a service', async ([, start]) => {
  const { concordat, url, ids } = await openBare(start)
  await concordat.transaction((tx) => tx.fetch(url, { method: 'POST' }))
  expect(await ids()).toEqual([[1], [2]])
})

test('tx.call commits through a server that has only the endpoints', async () => {
  const { concordat, joins, work, ids } = await openBare((own) => serve(own.node()))
  const tickets = Promise.withResolvers<string>()
  const result = tickets.promise.then((ticket) => joins.run(ticket, work))
  await concordat.transaction((tx) =>
    tx.call(async ({ ticket, report }) => {
      tickets.resolve(ticket)
      report((await result).report)
    }),
  )
  expect(await ids()).toEqual([[1], [2]])
})
