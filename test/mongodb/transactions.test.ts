// @module-tag search
// @module-tag slow
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type ClientSession, MongoClient } from 'mongodb'
import mongoose from 'mongoose'
import pg from 'pg'
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { openShop } from '../../examples/orm/mongoose.ts'
import { LocalMongodb } from '../../lab/support/databases/mongodb.ts'
import { Concordat } from '../../src/client/index.ts'
import { mongodb } from '../../src/databases/mongodb/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { inbox, outbox } from '../../src/exports/messages.ts'
import { sagas } from '../../src/exports/saga.ts'
import { testKeys } from './keys.contract.ts'
import { both, collectWarnings, connectMongodb, Shops } from './shop.support.ts'

const shops = new Shops()
afterAll(() => shops.close())

describe('MongoDB', { tags: ['mongodb'] }, () => {
  testKeys(shops)

  test('is rolled back when PostgreSQL refuses to prepare', async () => {
    const { book, state, hotels } = await shops.open()
    await expect(book(1, () => hotels.query('CREATE TEMP TABLE t ()'))).rejects.toMatchObject({ participant: 'hotels' })
    await book(1)
    expect(await state()).toEqual(both(1))
  })

  test('alone needs no decision collections, and outside of a transaction gives no session', async () => {
    const { concordat, order, orders, client, state } = await shops.open({ resources: [] })
    await concordat.transaction(() => order(1))
    await concordat.transaction((tx) => tx.enlist(orders).then(() => {}))
    await concordat.ping()
    expect([(await state()).orders, await orders.sessionOptions()]).toEqual([[1], {}])
    expect((await client.db().collections()).map(({ collectionName }) => collectionName)).toEqual(['bookings'])
  })

  test('a write conflict is retryable, and attempts get past it', async () => {
    const { concordat, book, order, stay, state, client, collection } = await shops.open()
    const rival = client.startSession()
    rival.startTransaction()
    await collection.insertOne({ _id: 1 }, { session: rival })
    await expect(book(1)).rejects.toMatchObject({ codeName: 'WriteConflict', retryable: true })
    let attempts = 0
    await concordat.transaction({ attempts: 2, timeoutMs: 120_000 }, async () => {
      if (++attempts === 2) await rival.endSession()
      await stay(1)
      await order(1)
    })
    expect([attempts, await state()]).toEqual([2, both(1)])
  })

  test('a conflict at the commit, over a collection that the transaction creates, is retryable', async () => {
    const { concordat, orders, client } = await shops.open({ resources: [] })
    const creating = concordat.transaction(async () => {
      await client
        .db()
        .collection('new')
        .insertOne({}, await orders.sessionOptions())
      await outside(() => client.db().collection('new').insertOne({}))
    })
    await expect(creating).rejects.toMatchObject({ code: 'TXN_ABORTED', retryable: true })
  })

  test('a swallowed duplicate key aborts the transaction, which is not retryable', async () => {
    const { book, order, state } = await shops.open()
    await expect(book(1, () => order(1).catch(() => {}))).rejects.toMatchObject({
      code: 'TXN_ABORTED',
      retryable: false,
      message: expect.stringContaining('E11000'),
    })
    expect(await state()).toEqual(both())
  })

  test('a swallowed network error aborts the transaction, although the server would commit the rest', async () => {
    const { book, order, state, fail } = await shops.open()
    const booking = book(1, async () => {
      await fail('insert', { closeConnection: true })
      await order(2).catch(() => {})
    })
    await expect(booking).rejects.toMatchObject({ code: 'TXN_ABORTED', participant: 'orders', retryable: true })
    expect(await state()).toEqual(both())
  })

  test.each<readonly [string, (session: ClientSession) => unknown]>([
    ['commitTransaction', (session) => session.commitTransaction()],
    ['abortTransaction', (session) => session.abortTransaction()],
    ['withTransaction', (session) => session.withTransaction(async () => {})],
    ['startTransaction', (session) => session.startTransaction()],
    ['endSession', (session) => session.endSession()],
  ])('session.%s() is refused, and aborts the transaction even if the error is caught', async (_, call) => {
    const { book, orders, state } = await shops.open()
    const booking = book(1, (tx) => expect(tx.enlist(orders).then(call)).rejects.toThrow('refused inside a branch'))
    await expect(booking).rejects.toMatchObject({ code: 'TXN_ABORTED', cause: { code: 'BRANCH_STATEMENT_REFUSED' } })
    expect(await state()).toEqual(both())
  })

  test('an operation that still runs at the end aborts the transaction, and leaves no lock', async () => {
    const { concordat, book, order, client, state, fail } = await shops.open()
    await book(1)
    await fail('insert', { blockConnection: true, blockTimeMS: 1_500 })
    let running: Promise<unknown> | undefined
    const booking = concordat.transaction(async () => {
      const sent = new Promise((resolve) =>
        client.on('commandStarted', ({ command }) => command.insert === 'bookings' && resolve(undefined)),
      )
      running = order(2)
      await sent
    })
    await expect(booking).rejects.toMatchObject({ reason: 'notAwaited', participant: 'orders' })
    await running?.catch(() => {})
    await expect.poll(() => book(2)).toBeDefined()
    expect(await state()).toEqual(both(1, 2))
  })

  test.each([
    ['alone', false],
    ['with PostgreSQL', true],
  ])('an operation that was not awaited, and not yet sent, aborts the transaction %s', async (_, stays) => {
    const { concordat, book, stay, orders, collection, state } = await shops.open()
    await book(1)
    const booking = concordat.transaction(async (tx) => {
      if (stays) await stay(2)
      const session = await tx.enlist(orders)
      await collection.insertOne({ _id: 2 }, { session })
      collection.insertOne({ _id: 3 }, { session }).catch(() => {})
    })
    await expect(booking).rejects.toMatchObject({ code: 'TXN_ABORTED', message: expect.stringContaining('await') })
    expect(await state()).toEqual(both(1))
  })

  test('a session is refused after its transaction', async () => {
    const { concordat, orders, collection, state } = await shops.open()
    const session = await concordat.transaction((tx) => tx.enlist(orders))
    await expect(collection.insertOne({ _id: 1 }, { session })).rejects.toMatchObject({ code: 'BRANCH_ENDED' })
    expect(await state()).toEqual(both())
  })

  test('P10: a write in a transaction that is open around transaction() is refused', async () => {
    const { book, state, collection, client } = await shops.open()
    const inOwn = (work: (session: ClientSession) => Promise<unknown>) =>
      client.withSession((session) => session.withTransaction(() => work(session)))
    await book(1, () => outside(() => inOwn((session) => collection.insertOne({ _id: 7 }, { session }))))
    await inOwn((session) => book(2, () => outside(() => collection.insertOne({ _id: 8 }, { session }))))
    const around = inOwn((session) => book(3, () => collection.insertOne({ _id: 9 }, { session })))
    await expect(around).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
    expect(await state()).toEqual({ ...both(1, 2), orders: [1, 2, 7, 8] })
  })

  test('P10: a write with the session of another transaction is refused', async () => {
    const { book, state, collection, orders } = await shops.open()
    await book(1, async (tx) => {
      const session = await tx.enlist(orders)
      await outside(() => book(2, () => collection.findOne({}, { session })))
      const inner = outside(() => book(3, () => collection.insertOne({ _id: 4 }, { session }).catch(() => {})))
      await expect(inner).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
    })
    expect(await state()).toEqual(both(1, 2))
  })

  test("P10: another client may read a participant's database, but write only elsewhere or in outside()", async () => {
    const { concordat, book, state, ordersUrl } = await shops.open()
    const other = connectMongodb(ordersUrl, { monitorCommands: false })
    const bookings = other.db().collection<{ _id: number }>('bookings')
    for (const write of [() => bookings.insertOne({ _id: 7 }), () => bookings.insertMany([{ _id: 7 }])])
      await expect(concordat.transaction<unknown>(() => write().catch(() => {}))).rejects.toThrow('another MongoClient')
    await book(1, async () => {
      await bookings.findOne()
      await other.db('elsewhere').collection('log').insertOne({})
      await outside(() => bookings.insertOne({ _id: 8 }))
    })
    expect((await state()).orders).toEqual([1, 8])
  })

  test('a second copy of the package may wrap the same client', async () => {
    const { book, state, client } = await shops.open()
    const copy = await import(new URL('../../src/databases/mongodb/command-monitor.ts?copy', import.meta.url).href)
    copy.CommandMonitor.of(client, 'orders')
    await book(1)
    expect(await state()).toEqual(both(1))
  })

  test('a write of Mongoose without the session is refused, also before the database is enlisted', async () => {
    const { ordersUrl } = await shops.open({ resources: [] })
    const connection = await mongoose.createConnection(ordersUrl, { monitorCommands: true }).asPromise()
    onTestFinished(() => connection.close())
    const Order = connection.model('Order', new mongoose.Schema({ guest: String }))
    await using concordat = new Concordat({
      decideIn: mongodb(connection.getClient(), { name: 'orders' }),
    })
    for (const write of [() => Order.create({}), () => Order.insertMany([{}]), () => Order.bulkSave([new Order()])])
      await expect(concordat.transaction<unknown>(write)).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
    expect(await Order.countDocuments()).toBe(0)
  })

  test('examples/orm/mongoose.ts commits and rolls back an order with its charge', async () => {
    const { ordersUrl, hotelsUrl, hotels } = await shops.open({ resources: [] })
    const warnings = collectWarnings()
    await hotels.query('create table charges (guest text, cents int check (cents > 0))')
    const pool = new pg.Pool({ connectionString: hotelsUrl })
    const shop = await openShop(ordersUrl, pool)
    onTestFinished(() => shop.close().then(() => pool.end()))
    const order = await shop.place('Ann', 500)
    await expect(shop.place('Bob', -1)).rejects.toThrow('check constraint')
    expect([await shop.count('Ann'), await shop.count('Bob')]).toEqual([1, 0])
    expect(await hotels.query('select guest from charges')).toEqual([{ guest: 'Ann' }])
    expect(await shop.Order.distinct('state')).toEqual(['paid'])
    await order.set('state', 'sent').save()
    expect([await shop.Order.distinct('state'), warnings]).toEqual([['sent'], []])
  })

  describe('is refused', () => {
    test.each(['5.9.2', '6.0.0', '6.18.0|8.18.3'])('with version %s of the driver', (version) => {
      const client = new MongoClient('mongodb://127.0.0.1:1', { monitorCommands: true })
      const options = { ...client.options, metadata: { driver: { version } } }
      const earlier = Object.create(client, { options: { value: options } })
      expect(() => mongodb(earlier, { name: 'orders' })).toThrow(/6\.19 or later.*npm install mongodb@8/)
    })

    test.each(['another database', 'a coordinator'])(
      'beside others when %s decides, but not alone',
      async (decider) => {
        const { orders, hotels, order, stay, state } = await shops.open({ resources: [] })
        const dataDir = mkdtempSync(join(tmpdir(), 'concordat-mongodb-'))
        const concordat =
          decider === 'a coordinator'
            ? await Concordat.embedded({ data: dataDir, resources: [hotels.resource] })
            : new Concordat({ decideIn: hotels.resource, resources: [orders], create: true })
        onTestFinished(() => concordat.close().then(() => rmSync(dataDir, { recursive: true })))
        await expect(concordat.transaction(() => stay(1).then(() => order(1)))).rejects.toMatchObject({
          code: 'TXN_UNSUPPORTED',
          message: expect.stringMatching(/"orders" is a MongoDB.* decideIn/),
        })
        await concordat.transaction(() => order(1))
        expect(await state()).toEqual({ orders: [1], hotels: [], prepared: 0 })
      },
    )

    test('as the database of sagas, an outbox or an inbox', async () => {
      const { concordat, orders } = await shops.open()
      // @ts-expect-error the types refuse it too
      expect(() => sagas(concordat, { name: 'test', database: orders })).toThrow('a SQL database')
      // @ts-expect-error
      expect(() => outbox(concordat, { database: orders, name: 'shop' })).toThrow('a SQL database')
      // @ts-expect-error
      expect(() => inbox(concordat, { database: orders })).toThrow('a SQL database')
    })

    test('at serializable', async () => {
      const { concordat, order } = await shops.open()
      await expect(concordat.transaction({ isolation: 'serializable' }, () => order(1))).rejects.toThrow('snapshot')
    })

    test('without a MongoClient that monitors commands', async () => {
      const client = new MongoClient((await shops.server()).url('unused'))
      expect(() => mongodb(client, { name: 'orders' })).toThrow('monitorCommands: true')
      expect(() => mongodb(client.db() as never, { name: 'orders' })).toThrow('needs a MongoClient.')
    })

    test('as a standalone server', async () => {
      const server = await LocalMongodb.start('standalone')
      onTestFinished(() => server.stop())
      const orders = mongodb(connectMongodb(server.url('shop')), { name: 'orders' })
      const { concordat, stay, state } = await shops.open({ decideIn: orders })
      const booking = concordat.transaction((tx) => stay(1).then(() => tx.enlist(orders)))
      await expect(booking).rejects.toMatchObject({
        code: 'RESOURCE_MISCONFIGURED',
        message: expect.stringContaining('--replSet'),
      })
      expect([await state(), await orders.check()]).toMatchObject([both(), [{ what: 'standalone' }]])
    })
  })
})
