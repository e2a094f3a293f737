// @module-tag slow
// @module-tag mongodb
// See sql-driver.contract.ts. MongoDB can't prepare, so PostgreSQL is the second participant.
import { setTimeout } from 'node:timers/promises'
import * as fc from 'fast-check'
import { afterAll, expect, test } from 'vitest'
import { outside } from '../../src/databases/sql/index.ts'
import { checkPrograms, program } from '../mongodb/mongoose.support.ts'
import { both, collectWarnings, Shops } from '../mongodb/shop.support.ts'

const shops = new Shops()
afterAll(() => shops.close())

/** Without internals, parallel first operations race, and may abort their transaction. */
const hasGate = process.env.CONCORDAT_DRIVER_INTERNALS !== 'off'

test('commits and rolls back together with PostgreSQL, with majority write concern', async () => {
  const { book, state, concordat, client, warnings } = await shops.open()
  const [concerns, emitted] = [new Set<string>(), collectWarnings()]
  client.on('commandStarted', ({ commandName, command }) => {
    if (commandName === 'commitTransaction') concerns.add(`${command.writeConcern.w} ${command.writeConcern.j}`)
  })
  const txid = await book(1)
  await expect(book(2, () => Promise.reject(new Error('sold out')))).rejects.toThrow('sold out')
  expect([await state(), await concordat.outcome(txid)]).toEqual([both(1), 'committed'])
  expect([[...concerns], warnings, emitted]).toEqual([['majority true'], [], []])
})

test('the first operations may run in parallel, and without internals are still atomic', async () => {
  const { concordat, order, orders, collection, stay, state } = await shops.open()
  const ids = Array.from({ length: 8 }, (_, id) => id)
  const booking = concordat.transaction(() => Promise.allSettled(ids.flatMap((id) => [order(id), stay(id)])))
  const kept = await booking.then(
    () => ids,
    (error) => (hasGate ? Promise.reject(error) : []),
  )
  await concordat.transaction(async (tx) => {
    const session = await tx.enlist(orders)
    if (!hasGate) await collection.findOne({}, { session })
    const reads = [1, 2].map((_id) => collection.find({ _id }, { session }).toArray())
    expect((await Promise.all(reads)).flat()).toEqual(kept.slice(1, 3).map((_id) => ({ _id })))
  })
  expect(await state()).toEqual(both(...kept))
})

test('parallel first operations end, and stay atomic, if the driver refuses the very first', async () => {
  const { concordat, book, order, orders, collection, stay, state } = await shops.open()
  const ids = Array.from({ length: 8 }, (_, id) => id)
  const cyclic = { _id: -1, list: [] as unknown[] }
  cyclic.list.push(cyclic)
  let operations: Promise<unknown>[] = []
  const booking = concordat.transaction(async (tx) => {
    const first = collection.insertOne(cyclic, { session: await tx.enlist(orders) }).catch(() => 'refused')
    operations = [first, ...ids.map(order)]
    await Promise.all(operations)
    await Promise.all(ids.map(stay))
  })
  // Some versions of the driver then take the transaction for started, so the server refuses the others.
  const kept = await booking.then(
    () => ids,
    () => [],
  )
  expect(await Promise.allSettled(operations)).toContainEqual({ status: 'fulfilled', value: 'refused' })
  await book(8)
  expect(await state()).toEqual(both(...kept, 8))
})

test('operations that wait for the first are refused once the transaction has failed, and the client goes on', async () => {
  const { concordat, book, order, client, state } = await shops.open()
  await book(1)
  let operations: Promise<unknown> | undefined
  const booking = concordat.transaction(() => {
    operations = Promise.allSettled([2, 3, 4].map(order))
    return new Promise((_, reject) =>
      client.on('commandStarted', ({ command }) => command.insert === 'bookings' && reject(new Error('sold out'))),
    )
  })
  await expect(booking).rejects.toThrow('sold out')
  await operations
  await book(5)
  expect(await state()).toEqual(both(1, 5))
})

test('a cursor that outlives its transaction reads no more, but it and the client can be closed', async () => {
  const { concordat, order, orders, collection, client } = await shops.open({ resources: [] })
  const { session, cursors } = await concordat.transaction(async (tx) => {
    for (const id of [1, 2, 3]) await order(id)
    const session = await tx.enlist(orders)
    const cursors = [1, 2, 3].map(() => collection.find({}, { session, batchSize: 1 }))
    for (const cursor of cursors) await cursor.next()
    return { session, cursors }
  })
  await expect(cursors[0]!.next()).rejects.toThrow(/ended|expired/)
  await cursors[1]!.close()
  await expect(collection.insertOne({ _id: 4 }, { session })).rejects.toMatchObject({ code: 'BRANCH_ENDED' })
  await concordat.close()
  await client.close()
})

test('a read without the session is refused if it would miss the transaction’s writes', async () => {
  const { concordat, book, collection, orders } = await shops.open()
  await book(1)
  const rereading = concordat.transaction(async (tx) => {
    await collection.deleteOne({ _id: 1 }, { session: await tx.enlist(orders) })
    return collection.findOne({ _id: 1 })
  })
  await expect(rereading).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
})

test('a read without the session gets one warning for its line, and none in outside()', async () => {
  const { book, collection, client } = await shops.open()
  const warnings = collectWarnings()
  await book(1, async () => {
    for (const item of [7, 8]) await client.db(collection.dbName).collection('prices').findOne({ item })
    await outside(() => collection.findOne({ _id: 7 }))
  })
  await collection.deleteOne({ _id: 7 })
  await setTimeout(0)
  expect(warnings).toEqual([expect.stringMatching(/^find on shop_\d+\.prices in "orders" .* without its session/)])
  expect(warnings[0]).toMatch(/session \(.*mongodb\.test\.ts:\d+/)
})

test('a write without the session is refused before it is sent, and aborts even if the error is caught', async () => {
  const { book, state, collection, client } = await shops.open()
  await book(1, () => client.db(collection.dbName).collection('prices').findOne())
  const writes: readonly (() => Promise<unknown>)[] = [
    () => collection.insertOne({ _id: 7 }, { writeConcern: { w: 0 } }),
    () => collection.insertMany([{ _id: 7 }, { _id: 8 }], { ordered: false }),
    () => collection.updateOne({ _id: 7 }, { $set: { paid: true } }, { upsert: true }),
    () => collection.findOneAndDelete({ _id: 1 }),
    () => collection.aggregate([{ $set: { _id: 7 } }, { $merge: 'bookings' }]).toArray(),
    () => collection.drop(),
    () => client.withSession((session) => session.withTransaction(() => collection.deleteOne({ _id: 1 }, { session }))),
  ]
  for (const write of writes)
    await expect(book(2, () => write().catch(() => {}))).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
  expect(await state()).toEqual(both(1))
  await Promise.all([book(2, () => outside(() => collection.insertOne({ _id: 7 }))), collection.insertOne({ _id: 8 })])
  expect((await state()).orders).toEqual([1, 2, 7, 8])
})

test('P10: generated programs of Mongoose are atomic', async () => {
  const usable = program.filter(({ steps }) => hasGate || steps.every(([, save]) => !/parallel|populate/.test(save)))
  return checkPrograms(shops, 'mongooseDatabase', await fc.sample(usable, { seed: 0, numRuns: 15 }))
})
