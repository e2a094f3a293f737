import type { CommandStartedEvent } from 'mongodb'
import { expect, onTestFinished, test } from 'vitest'
import { Concordat, type TransactionOptions } from '../../src/client/index.ts'
import { mongodb } from '../../src/databases/mongodb/index.ts'
import { gate } from '../keys/shop.support.ts'
import { failure } from '../support/fixtures.support.ts'
import { both, connectMongodb, type Shop, type Shops } from './shop.support.ts'

/** Another replica, for which MongoDB is the only database. */
function alone({ ordersUrl }: Shop, options: object = {}): Concordat {
  const decideIn = mongodb(connectMongodb(ordersUrl), { name: 'orders' })
  const concordat = new Concordat({ decideIn, timeoutMs: 600_000, ...options })
  onTestFinished(() => concordat.close())
  return concordat
}

export function testKeys(shops: Shops): void {
  test('P11: with its key in MongoDB, a transaction takes effect once, and duplicates wait', async () => {
    const shop = await shops.open()
    const { concordat, order, stay } = shop
    const book = (call: TransactionOptions, more: () => unknown) =>
      concordat.transaction({ scope: 'test', ...call }, async ({ txid }) => {
        await stay(1)
        await order(1)
        await more()
        return { txid, at: new Date(1) }
      })
    await failure(book({ key: 'a' }, () => Promise.reject(new Error('sold out'))))

    const running = gate()
    const first = book({ key: 'a' }, running.pass)
    await running.reached
    const other = alone(shop)
    const repeat = (call: TransactionOptions = {}) =>
      other.transaction({ scope: 'test', key: 'a', ...call }, () => 'again')
    await expect.poll(() => failure(repeat({ timeoutMs: 100 }))).toMatchObject({ code: 'KEY_PENDING' })
    const waiting = concordat.transaction({ scope: 'test', key: 'a' }, () => 'again')
    running.open()
    expect(await waiting).toEqual(await first)
    expect(await failure(repeat({ fingerprint: 'other' }))).toMatchObject({ code: 'KEY_REUSED' })
    const ofBob = [await repeat({ scope: 'Bob' }), await other.transaction({ scope: 'Bob', key: 'a' }, () => 'twice')]
    expect([ofBob, await repeat()]).toEqual([['again', 'again'], await first])
    expect(await shop.state()).toEqual(both(1))
  })

  test('with MongoDB alone, replicas that race run each key once, and `resolve()` deletes expired keys', async () => {
    const shop = await shops.open()
    const unprepared = alone(shop)
    const error = await failure<Error>(unprepared.transaction({ scope: 'test', key: 'a' }, () => {}))
    expect(error).toMatchObject({ code: 'KEY_TABLE_UNUSABLE', message: expect.stringContaining('createIndexes') })
    expect(unprepared.schema).toContain('"createIndexes":"concordat_key"')

    const replicas = [1, 2, 3].map(() => alone(shop, { create: true }))
    let runs = 0
    const race = (key: string) =>
      Promise.all(replicas.map((each) => each.transaction({ scope: 'test', key }, () => ++runs)))
    for (const results of await Promise.all(['a', 'A', 'a '].map(race))) expect(new Set(results).size).toBe(1)
    expect(runs).toBe(3)

    const keys = shop.client.db().collection('concordat_key')
    await Promise.all([unprepared, ...replicas].map((each) => each.close()))
    await keys.updateOne({}, { $set: { expiresMs: 1 } })
    expect(await alone(shop, { keys: {} }).resolve()).toMatchObject({ deleted: 1 })
    expect(await keys.countDocuments()).toBe(2)
  })

  test('a key adds one round trip, and a second one if MongoDB is the only database', async () => {
    const { client, concordat, order, stay } = await shops.open()
    const events: (CommandStartedEvent | number)[] = []
    client.on('commandStarted', (event) => events.push(event))
    client.on('commandSucceeded', ({ requestId }) => events.push(requestId))
    const transactionOf = ({ command }: CommandStartedEvent): string => `${command.lsid?.id} ${command.txnNumber}`
    let id = 0
    /** The commands of the branch, without those in the background. */
    const run = async (hasKey: boolean, hasOther: boolean): Promise<CommandStartedEvent[]> => {
      const call = { scope: 'test', key: hasKey ? `k${id}` : undefined }
      await concordat.transaction(call, async () => void (await Promise.all([order(++id), hasOther && stay(id)])))
      const all = events.filter((event) => typeof event !== 'number')
      const own = transactionOf(all.findLast(({ command }) => command.insert === 'bookings')!)
      return all.filter((each) => transactionOf(each) === own)
    }
    const names = async (hasKey: boolean, hasOther: boolean): Promise<string> =>
      (await run(hasKey, hasOther)).map(({ commandName }) => commandName).join(' ')
    expect(await names(false, false)).toBe('insert commitTransaction')
    expect(await names(true, false)).toBe('findAndModify insert findAndModify commitTransaction')
    expect(await names(false, true)).toBe('insert insert commitTransaction')
    expect(await names(true, true)).toBe('findAndModify insert insert findAndModify commitTransaction')

    // The `hello` that follows every commit row does not wait for the result, unless the pool has no second connection ready.
    const besideResult = async (): Promise<string[]> => {
      const [row, result] = (await run(true, true)).slice(2).map(({ requestId }) => events.lastIndexOf(requestId))
      return events.slice(row, result).flatMap((event) => (typeof event === 'number' ? [] : event.commandName))
    }
    await expect.poll(besideResult).toContain('hello')
  })

  test('a transaction whose result MongoDB refuses is rolled back', async () => {
    const shop = await shops.open()
    for (const more of [() => {}, () => shop.stay(1)]) {
      const call = shop.concordat.transaction({ scope: 'test', key: 'a' }, async () => {
        await shop.order(1)
        await more()
        await shop.fail('findAndModify', { errorCode: 2 })
      })
      expect(await failure(call)).toMatchObject({ code: 'TXN_ABORTED' })
    }
    await expect.poll(() => shop.state()).toEqual(both())
  })
}
