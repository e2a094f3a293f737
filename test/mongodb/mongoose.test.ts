// @module-tag search
// @module-tag slow
import { AsyncLocalStorage } from 'node:async_hooks'
import * as fc from 'fast-check'
import mongoose from 'mongoose'
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { Untyped } from '../../lab/programs/stacks/client.ts'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { afterCommit, type Concordat, runNested } from '../../src/client/index.ts'
import { outside, Snapshot } from '../../src/databases/sql/index.ts'
import { mongooseDatabase } from '../../src/integrations/mongoose/index.ts'
import { keptOfImport } from '../integrations/orm-world.support.ts'
import { CHANGES, CONFLICT, checkPrograms, initial, open, program } from './mongoose.support.ts'
import { Shops } from './shop.support.ts'

const shops = new Shops()
afterAll(() => shops.close())

describe('Mongoose', { tags: ['mongodb'] }, () => {
  test.for([
    ['mongooseDatabase', 35],
    ['mongodb', 30],
  ] as const)(
    'P10: with %s(), generated programs store what they store without a transaction, or nothing',
    { timeout: 1_800_000 },
    async ([recipe, count]) =>
      checkPrograms(shops, recipe, await fc.sample(program, { seed: SEED, numRuns: amount(count, 5 * count) })),
  )

  test('the generated programs fail if documents are not restored', async () => {
    const restore = vi.spyOn(Snapshot.prototype, 'restore').mockImplementation(() => {})
    onTestFinished(() => restore.mockRestore())
    // Only stored documents, whose mistakes raise no error.
    const retried = program.filter(({ isStored, deletes, end }) => isStored && !deletes && end === 'is retried')
    const checking = checkPrograms(shops, 'mongooseDatabase', await fc.sample(retried, { seed: 0, numRuns: 8 }))
    await expect(checking).rejects.toMatchObject({
      name: 'AssertionError',
      message: expect.stringContaining('"steps"'),
    })
  })

  test('code that outlives a failed attempt cannot change a document that the retry changes too', async () => {
    const { Guest, concordat } = await open(shops)
    const guest = await Guest.create({ visits: 0 })
    const visit = () => guest.set('visits', guest.visits + 1).save()
    const retrying = Promise.withResolvers<void>()
    let late: Promise<unknown> | undefined
    await concordat.transaction({ attempts: 2 }, async () => {
      if (late === undefined) {
        late = retrying.promise.then(visit)
        throw CONFLICT
      }
      retrying.resolve()
      await late.catch(() => {})
      await visit()
    })
    expect((await Guest.findById(guest._id)).visits).toBe(1)
  })

  test('an unmarked change in a mixed path is undone before the retry', async () => {
    const { Order, concordat } = await open(shops)
    const order = await Order.create(initial())
    const count = (load: () => Untyped, attempts = 0) =>
      concordat.transaction({ attempts: 2 }, async () => {
        const loaded = await load()
        loaded.extra.n += 1
        if (++attempts === 1) throw CONFLICT
        loaded.markModified('extra')
        await loaded.save()
      })
    await count(() => order)
    await count(() => Order.findById(order._id))
    expect(await Order.distinct('extra.n')).toEqual([2])
  })

  test("a retry may read a document with another request's changes", async () => {
    const { Order, concordat } = await open(shops)
    const inOtherRequest = AsyncLocalStorage.snapshot()
    for (const change of Object.values(CHANGES)) {
      const order = await Order.create(initial())
      const reading = retried(concordat, async () => {
        for (const path of Object.keys(initial())) order.get(path)
        inOtherRequest(change, order)
      })
      await expect(reading, String(change)).resolves.toBeUndefined()
    }
  })

  test('every kind of query gets the session, also as a cursor and in useDb(), but not in outside()', async () => {
    const { connection, Guest, concordat } = await open(shops)
    const Other = connection.useDb(`${connection.name}_other`).model('Guest', Guest.schema)
    await Other.init()
    const collect = async (documents: AsyncIterable<Untyped>): Promise<number[]> => {
      const visits = []
      for await (const each of documents) visits.push(each.visits)
      return visits
    }
    const failing = concordat.transaction(async () => {
      await Promise.all([Guest.create([{ visits: 1 }, { visits: 2 }]), Other.create({})])
      await Guest.bulkWrite([{ insertOne: { document: { visits: 3 } } }])
      await Guest.findOneAndUpdate({ visits: 3 }, { visits: 4 })
      const raw = () => Guest.collection.find().sort({ visits: 1 }).batchSize(1)
      const cursors = [Guest.find().sort('visits').cursor({ batchSize: 1 }), Guest.aggregate().sort('visits').cursor()]
      for (const cursor of [...cursors, raw(), raw().stream()]) expect(await collect(cursor)).toEqual([1, 2, 4])
      expect([await Guest.distinct('visits'), await Other.countDocuments()]).toEqual([[1, 2, 4], 1])
      expect(await outside(() => Guest.countDocuments())).toBe(0)
      throw CONFLICT
    })
    await expect(failing).rejects.toBe(CONFLICT)
    expect([await Guest.countDocuments(), await Other.countDocuments()]).toEqual([0, 0])
  })

  test('a failure of connection.transaction() aborts the transaction even if it is caught, and a conflict in it is retried', async () => {
    const { connection, Guest, concordat } = await open(shops)
    const failure = new Error('sold out')
    const inner = () => connection.transaction(() => Guest.create({}).then(() => Promise.reject(failure)))
    await expect(concordat.transaction(() => inner().catch(() => {}))).rejects.toBe(failure)
    await expect(inner()).rejects.toBe(failure)
    const { _id } = await Guest.create({ visits: 0 })
    let attempts = 0
    const visit = () => Guest.updateOne({ _id }, { $inc: { visits: 1 } })
    await concordat.transaction({ attempts: 2 }, () =>
      connection.transaction(async () => {
        await Guest.findById(_id)
        if (++attempts === 1) await outside(visit)
        await visit()
      }),
    )
    expect([attempts, await Guest.distinct('visits')]).toEqual([2, [2]])
  })

  test('refuses another session, and what is not an open connection of a known version', async () => {
    const { ordersUrl, connection, Guest, concordat } = await open(shops)
    const session = await connection.startSession()
    const foreign = concordat.transaction(() => new Guest().save({ session }).catch(() => {}))
    await expect(foreign).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
    await session.endSession()
    const wrap = (given: unknown) => () => mongooseDatabase(given as never, { name: 'orders' })
    expect(wrap(mongoose)).toThrow('needs an open connection')
    const opening = mongoose.createConnection(ordersUrl, { monitorCommands: true })
    const opened = opening.asPromise().then(() => opening.close())
    expect(wrap(opening)).toThrow('needs an open connection')
    await opened
    expect(wrap(connection.getClient())).toThrow('needs a connection of Mongoose')
    expect(wrap({ getClient() {}, base: Object.create(mongoose, { version: { value: '7.8.0' } }) })).toThrow(
      'got 7.8.0',
    )
    expect(wrap({ getClient() {}, base: { version: '9.99.0' } })).toThrow('without Collection.prototype')
  })

  test('a connection that was reopened is refused, because its new client is no participant', async () => {
    const { ordersUrl, connection, Guest, concordat } = await open(shops)
    await connection.close()
    await connection.openUri(`${ordersUrl}${ordersUrl.includes('?') ? '&' : '?'}appName=reopened`)
    await expect(concordat.transaction(() => Guest.updateOne({}, { visits: 1 }, { upsert: true }))).rejects.toThrow(
      'another client',
    )
    expect(await Guest.countDocuments()).toBe(0)
  })

  test('a nested method that fails aborts the transaction even if it is caught, because MongoDB has no savepoints', async () => {
    const { Order, concordat } = await open(shops)
    const order = await Order.create(initial())
    const heard: number[] = []
    const pay = async (): Promise<void> => {
      await order.set('cents', order.cents - 10).save()
      afterCommit(() => heard.push(order.cents))
    }
    const soldOut = () => runNested(() => pay().then(() => Promise.reject(new Error('sold out'))))
    await expect(concordat.transaction(() => soldOut().catch(() => {}))).rejects.toThrow('"orders" has no savepoints')
    await concordat.transaction(() => runNested(pay))
    expect([await Order.distinct('cents'), heard]).toEqual([[90], [90]])
  })

  /** Runs `work` in two attempts, of which the first fails after it. */
  const retried = (concordat: Concordat, work: () => Promise<unknown>): Promise<void> => {
    let attempts = 0
    return concordat.transaction({ attempts: 2 }, async () => {
      await work()
      if (++attempts === 1) throw CONFLICT
    })
  }

  test('a transaction does not keep the documents that the application has dropped', async () => {
    const { Guest, options, concordat } = await open(shops, 'mongodb')
    const importing = () =>
      keptOfImport<Untyped>(
        () => new Guest(),
        (chunk) => Promise.all(chunk.map(async (each) => each.save(await options()))),
      )
    expect(await concordat.transaction(importing)).toBe(0)
  })

  test('with mongodb(), a retry that saves a document again is refused if Mongoose is out of reach, as in a bundle', async () => {
    vi.stubEnv('CONCORDAT_DRIVER_INTERNALS', 'off')
    onTestFinished(() => void vi.unstubAllEnvs())
    const { Order, options, concordat } = await open(shops, 'mongodb')
    const order = await Order.create(initial())
    const pay = async (each: Untyped) => each.set('cents', each.cents - 10).save(await options())
    await expect(retried(concordat, () => pay(order))).rejects.toThrow('Load it inside the callback')
    await retried(concordat, async () => pay(await Order.findById(order._id, null, await options())))
    expect(await Order.distinct('cents')).toEqual([90])
  })
})
