import * as fc from 'fast-check'
import mongoose from 'mongoose'
import { expect, onTestFinished } from 'vitest'
import type { Untyped } from '../../lab/programs/stacks/client.ts'
import { Concordat } from '../../src/client/index.ts'
import { mongodb } from '../../src/databases/mongodb/index.ts'
import { mongooseDatabase } from '../../src/integrations/mongoose/index.ts'
import type { Shops } from './shop.support.ts'

const { Schema } = mongoose
const ROUND_PROGRAMS = 250
export const CONFLICT = Object.assign(new Error('a conflict'), { retryable: true })

/** The released recipe is `mongodb`, with which the application passes the session. */
type Recipe = 'mongooseDatabase' | 'mongodb'

export async function open(shops: Shops, recipe: Recipe = 'mongooseDatabase') {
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
  const concordat = new Concordat({ decideIn: orders, resources: [hotels.resource], create: true })
  onTestFinished(() => concordat.close())
  return { ordersUrl, connection, Guest, Order, orders, options, concordat, hotels, stay }
}

export const initial = () => ({
  cents: 100,
  tags: [0],
  items: [{ n: 0 }],
  gift: { n: 0 },
  notes: { a: 0 },
  extra: { n: 0 },
  address: { floor: 0 },
})

export const CHANGES: Readonly<Record<string, (order: Untyped) => unknown>> = {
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
export const program = fc.record({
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
export async function checkPrograms(shops: Shops, recipe: Recipe, all: readonly Program[]): Promise<void> {
  const { Guest, Order, options, concordat, hotels, stay } = await open(shops, recipe)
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
