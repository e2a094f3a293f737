import fc from 'fast-check'
import mongoose from 'mongoose'
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { Untyped } from '../../lab/programs/stacks/client.ts'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { afterCommit, Concordat, runNested } from '../../src/client/index.ts'
import { mongodb } from '../../src/databases/mongodb/index.ts'
import { outside, Snapshot } from '../../src/databases/sql/index.ts'
import { mongooseDatabase } from '../../src/integrations/mongoose/index.ts'
import { Shops } from './shop.support.ts'

const shops = new Shops()
afterAll(() => shops.close())

const { Schema } = mongoose
const ROUND_PROGRAMS = 250
const CONFLICT = Object.assign(new Error('a conflict'), { retryable: true })

/** The released recipe is `mongodb`, with which the application passes the session. */
type Recipe = 'mongooseDatabase' | 'mongodb'

async function open(recipe: Recipe = 'mongooseDatabase', strict = true) {
  const { ordersUrl, hotels, stay } = await shops.open({ resources: [] })
  const connection = await mongoose.createConnection(ordersUrl, { monitorCommands: true, w: 1 }).asPromise()
  onTestFinished(() => connection.close())
  const Guest: Untyped = connection.model(
    'Guest',
    new Schema({ visits: Number }, { writeConcern: { w: 1 }, read: recipe === 'mongodb' ? 'primary' : 'nearest' }),
  )
  const guest = { type: Schema.Types.ObjectId, ref: 'Guest' }
  const item = new Schema({ n: Number })
  const paths = { cents: Number, tags: [Number], items: [item], gift: item, notes: { type: Map, of: Number } }
  const schema = new Schema(
    { ...paths, extra: {}, address: { floor: Number }, guest, payer: guest },
    { timestamps: true },
  )
  schema.pre('save', async function () {
    if (this.$locals.visits) await Guest.updateOne({ _id: this.guest }, { $inc: { visits: 1 } }, await options())
  })
  const Order: Untyped = connection.model('Order', schema)
  await Promise.all([Guest.init(), Order.init()])
  const orders =
    recipe === 'mongodb'
      ? mongodb(connection.getClient(), { name: 'orders' })
      : mongooseDatabase(connection, { name: 'orders' })
  const options = async () => (recipe === 'mongodb' ? orders.sessionOptions() : {})
  const concordat = new Concordat({ decideIn: orders, resources: [hotels.resource], create: true, strict })
  onTestFinished(() => concordat.close())
  return { ordersUrl, connection, Guest, Order, orders, options, concordat, hotels, stay }
}

const initial = () => ({
  cents: 100,
  tags: [0],
  items: [{ n: 0 }],
  gift: { n: 0 },
  notes: { a: 0 },
  extra: { n: 0 },
  address: { floor: 0 },
})

const CHANGES: Readonly<Record<string, (order: Untyped) => unknown>> = {
  subtract: (order) => (order.cents -= 10),
  $inc: (order) => order.$inc('cents', 3),
  push: (order) => order.tags.push(1),
  addToSet: (order) => order.tags.addToSet(order.tags.length + 10),
  'replace an array': (order) => (order.items = [{ n: order.items.length }]),
  unshift: (order) => order.tags.unshift(2),
  splice: (order) => order.tags.splice(0, 1),
  'push a subdocument': (order) => order.items.push({ n: 5 }),
  'change a subdocument': (order) => order.items[0]?.set('n', order.items[0].n + 1),
  'delete a subdocument': (order) => order.items[0]?.deleteOne(),
  'change a single subdocument': (order) => (order.gift.n += 1),
  'change a map': (order) => order.notes.set('a', order.notes.get('a') + 1),
  'change a nested path': (order) => (order.address.floor += 1),
  'change a mixed path': (order) => {
    order.extra.n += 1
    order.markModified('extra')
  },
}

/** `options` has the session if the application must pass it. */
type Save = (order: Untyped, options: { readonly session?: unknown }) => unknown

const SAVES: Readonly<Record<string, Save>> = {
  save: (order, options) => order.save(options),
  create: (order, options) => order.constructor.create([order], options),
  bulkSave: (order, options) => order.constructor.bulkSave([order], options),
  insertMany: (order, options) => (order.isNew ? order.constructor.insertMany([order], options) : order.save(options)),
  transaction: (order, options) =>
    options.session ? order.save(options) : order.db.transaction((session: unknown) => order.save({ session })),
  populate: async (order, options) =>
    (await order.populate(['guest', 'payer'].map((path) => ({ path, options })))).save(options),
  parallel: (order, options) =>
    Promise.all([order.constructor.exists({ _id: order._id }, options), order.save(options)]),
}

const change = fc.constantFrom(...Object.keys(CHANGES))
const program = fc.record({
  isStored: fc.boolean(),
  hasHook: fc.constantFrom(false, false, false, true),
  before: fc.array(change, { maxLength: 2 }),
  steps: fc.array(fc.tuple(fc.array(change, { maxLength: 2 }), fc.constantFrom(...Object.keys(SAVES))), {
    minLength: 1,
    maxLength: 2,
  }),
  deletes: fc.constantFrom(false, false, false, true),
  /** Where the first attempt fails: after this many operations, or at its end. */
  failsAfter: fc.nat(8),
  end: fc.constantFrom('commits', 'is retried', 'is retried', 'is repeated', 'fails'),
})
type Program = typeof program extends fc.Arbitrary<infer Value> ? Value : never

/** Without what differs between two documents with the same history. */
function contentOf(stored: unknown): unknown {
  const ignored = ['_id', 'guest', 'payer', 'createdAt', 'updatedAt']
  return JSON.parse(JSON.stringify(stored, (key, value) => (ignored.includes(key) ? undefined : value)))
}

/** Runs each program twice, in a transaction and without one, with eight concurrent callers. @throws if the results differ */
async function checkPrograms(recipe: Recipe, all: readonly Program[]): Promise<void> {
  const { Guest, Order, options, concordat, hotels, stay } = await open(recipe)
  const { _id: shared } = await Guest.create({})
  const prepare = async ({ isStored, hasHook, before, steps, deletes }: Program) => {
    const guest = hasHook ? (await Guest.create({ visits: 0 }))._id : shared
    const order = new Order({ ...initial(), guest, payer: guest })
    if (isStored) await order.save()
    order.$locals.visits = hasHook
    for (const name of before) CHANGES[name]!(order)
    const operations = steps.flatMap(([changes, save]) => [
      ...changes.map((name) => () => CHANGES[name]!(order)),
      async () => SAVES[save]!(order, await options()),
    ])
    if (deletes) operations.push(async () => order.deleteOne(await options()))
    return { operations, ids: [order._id, guest] }
  }
  const committed: number[] = []
  const pairs: [Program, unknown[], unknown[]][] = []
  const check = async (each: Program, id: number): Promise<void> => {
    const [plain, { operations, ids }] = [await prepare(each), await prepare(each)]
    if (each.end !== 'fails') for (const operation of plain.operations) await operation()
    let attempts = 0
    const transact = (): Promise<void> =>
      concordat.transaction({ attempts: each.end === 'is retried' ? 2 : 1, timeoutMs: 120_000 }, async () => {
        const fails = ++attempts === 1 && each.end !== 'commits'
        for (const operation of fails ? operations.slice(0, each.failsAfter) : operations) await operation()
        await stay(id)
        if (fails) throw CONFLICT
      })
    if (each.end === 'fails' || each.end === 'is repeated') await expect(transact()).rejects.toBe(CONFLICT)
    if (each.end !== 'fails') await transact().then(() => committed.push(id))
    pairs.push([each, ids, plain.ids])
  }
  const programs = [...all.entries()]
  while (programs.length > 0) {
    const round = programs.splice(0, ROUND_PROGRAMS).values()
    const caller = async (): Promise<void> => {
      for (const [id, each] of round) await check(each, id)
    }
    const ends = await Promise.allSettled(Array.from({ length: 8 }, caller))
    expect(ends.filter(({ status }) => status === 'rejected')).toEqual([])
    const found = [...(await Order.find().lean()), ...(await Guest.find().lean())]
    const contents = new Map(found.map((stored) => [String(stored._id), contentOf(stored)]))
    const stored = (ids: unknown[]): unknown[] => ids.map((id) => contents.get(String(id)))
    for (const [each, ids, plain] of pairs.splice(0)) expect(stored(ids), JSON.stringify(each)).toEqual(stored(plain))
    await Promise.all([Order.deleteMany(), Guest.deleteMany({ _id: { $ne: shared } })])
  }
  const ids = (await hotels.query('SELECT id FROM bookings ORDER BY id')).map(({ id }) => id)
  expect([ids, await hotels.resource.inDoubt.list()]).toEqual([committed.sort((a, b) => a - b), []])
}

describe('Mongoose', { tags: ['slow', 'mongodb'] }, () => {
  test.for([
    ['mongooseDatabase', 50],
    ['mongodb', 30],
  ] as const)(
    'P10: with %s(), generated programs store what they store without a transaction, or nothing',
    { timeout: 1_800_000 },
    ([recipe, count]) => checkPrograms(recipe, fc.sample(program, { seed: SEED, numRuns: amount(count, 10_000) })),
  )

  test('the generated programs fail if documents are not restored', async () => {
    const restore = vi.spyOn(Snapshot.prototype, 'restore').mockImplementation(() => {})
    onTestFinished(() => restore.mockRestore())
    // Only stored documents, whose mistakes raise no error.
    const retried = program.filter(({ isStored, deletes, end }) => isStored && !deletes && end === 'is retried')
    const checking = checkPrograms('mongooseDatabase', fc.sample(retried, { seed: 0, numRuns: 8 }))
    await expect(checking).rejects.toMatchObject({
      name: 'AssertionError',
      message: expect.stringContaining('"steps"'),
    })
  })

  test('every kind of query gets the session, also as a cursor and in useDb(), but not in outside()', async () => {
    const { connection, Guest, concordat } = await open()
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
    const { connection, Guest, concordat } = await open()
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
    const { connection, Guest, concordat } = await open()
    const session = await connection.startSession()
    const foreign = concordat.transaction(() => new Guest().save({ session }).catch(() => {}))
    await expect(foreign).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
    await session.endSession()
    const wrap = (given: unknown) => () => mongooseDatabase(given as never, { name: 'orders' })
    expect(wrap(mongoose)).toThrow('needs an open connection')
    expect(wrap(connection.getClient())).toThrow('needs a connection of Mongoose')
    expect(wrap({ getClient() {}, base: Object.create(mongoose, { version: { value: '7.8.0' } }) })).toThrow(
      'got 7.8.0',
    )
    expect(wrap({ getClient() {}, base: { version: '9.99.0' } })).toThrow('without Collection.prototype')
  })

  test('a connection that was reopened is refused, because its new client is no participant', async () => {
    const { ordersUrl, connection, Guest, concordat } = await open()
    await connection.close()
    await connection.openUri(`${ordersUrl}${ordersUrl.includes('?') ? '&' : '?'}appName=reopened`)
    await expect(concordat.transaction(() => Guest.updateOne({}, { visits: 1 }, { upsert: true }))).rejects.toThrow(
      'another client',
    )
    expect(await Guest.countDocuments()).toBe(0)
  })

  test('a nested method that fails aborts the transaction even if it is caught, because MongoDB has no savepoints', async () => {
    const { Order, concordat } = await open()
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

  test('with mongodb(), a document that was saved without the session is not restored', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    const { Order, concordat } = await open('mongodb', false)
    const audit = new Order()
    await retried(concordat, () => audit.save())
    expect(await Order.countDocuments()).toBe(1)
  })

  test('with mongodb(), a retry that saves a document again is refused if Mongoose is out of reach, as in a bundle', async () => {
    vi.stubEnv('CONCORDAT_DRIVER_INTERNALS', 'off')
    onTestFinished(() => void vi.unstubAllEnvs())
    const { Order, options, concordat } = await open('mongodb')
    const order = await Order.create(initial())
    const pay = async (each: Untyped) => each.set('cents', each.cents - 10).save(await options())
    await expect(retried(concordat, () => pay(order))).rejects.toThrow('Load it inside the callback')
    await retried(concordat, async () => pay(await Order.findById(order._id, null, await options())))
    expect(await Order.distinct('cents')).toEqual([90])
  })
})
