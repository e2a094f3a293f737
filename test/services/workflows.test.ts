// Keys, sagas and outboxes together with services, without a fleet.
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { Concordat } from '../../src/client/index.ts'
import { outbox } from '../../src/workflows/messages/index.ts'
import { sagas } from '../../src/workflows/saga/index.ts'
import { type Database, eachDialect, Servers } from '../deciding-database/deployment.support.ts'
import { failure } from '../support/fixtures.support.ts'
import { book, call, callerOf, idsIn, startService, without } from './shop.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

eachDialect()('with services and %s', (driver) => {
  async function open() {
    const stock = await startService(servers, driver, 'stock')
    const replica = await callerOf(servers, driver, [stock])
    return { stock, replica, ...replica({}, 8) }
  }

  function outboxOf(
    concordat: Concordat,
    { resource: database }: Database,
    publish: (topic: string) => Promise<unknown>,
  ) {
    const publishAll = async (batch: readonly { topic: string }[]) => {
      for (const { topic } of batch) await publish(topic)
    }
    const events = outbox(concordat, { database, name: 'shop', create: true, publish: publishAll })
    onTestFinished(() => events.close())
    return events
  }

  test('P11: a repeat with the same key calls no service, and returns only when the service has committed', async () => {
    const { stock, replica, concordat } = await open()
    const checkout = (through: Concordat) =>
      through.transaction({ key: 'order 1', scope: 'checkout' }, async (tx) => (await call(tx, stock, book(1))).status)
    let failures = 3
    stock.proxy = (path, forward) => (path.includes('commit') && failures-- > 0 ? Promise.reject() : forward())
    const first = checkout(concordat)
    await expect.poll(() => failures).toBeLessThan(3)
    expect([await checkout(replica().concordat), await idsIn(stock.database)]).toEqual([200, [1]])
    expect([await first, stock.handled]).toEqual([200, 1])
  })

  test('a step of a saga commits together with its call', async () => {
    const { stock, concordat, orders } = await open()
    const journal = sagas(concordat, { database: orders.resource, name: 'shop', create: true })
    onTestFinished(() => journal.close())
    stock.proxy = (path, forward) =>
      forward().then((answer) => (path === '/' && stock.handled === 1 ? Promise.reject() : answer))
    const order = journal.define('order', async (saga) => {
      await saga.step('take', async (tx) => void [await orders.book(1), await call(tx, stock, book(1))])
      return 'taken'
    })
    await journal.start()
    expect(await order.run('1', undefined)).toBe('taken')
    expect([await idsIn(orders), await idsIn(stock.database)]).toEqual([[1], [1]])
  })

  test("a caller's message is published only when the service has committed", async () => {
    const { stock, replica, concordat, orders } = await open()
    const seen: number[][] = []
    const other = replica({}, 8)
    await outboxOf(other.concordat, other.orders, async () => seen.push(await idsIn(stock.database))).start()
    const events = outboxOf(concordat, orders, () => expect.unreachable())
    stock.proxy = without('commit')
    const sent = concordat.transaction(async (tx) => {
      await events.send({ topic: 'sold', value: 1 })
      await call(tx, stock, book(1))
    })
    await expect.poll(() => stock.requests).toContain('/concordat/v1/ended')
    stock.proxy = undefined
    await sent
    await expect.poll(() => seen).toEqual([[1]])
  })

  test("a service's message is published after the other services have committed, and never after an abort", async () => {
    const [stock, payments] = [
      await startService(servers, driver, 'stock', { max: 8 }),
      await startService(servers, 'pg', 'payments'),
    ]
    const { concordat } = (await callerOf(servers, driver, [stock, payments]))()
    const seen: unknown[] = []
    const outboxes = new Map(
      stock.replicas.map(({ database }) => {
        const own = new Concordat({ decideIn: database.resource })
        onTestFinished(() => own.close())
        return [database, outboxOf(own, database, async (topic) => seen.push([topic, await idsIn(payments.database)]))]
      }),
    )
    for (const events of outboxes.values()) await events.start()
    stock.also = (database) => outboxes.get(database)!.send({ topic: `call ${stock.handled}`, value: 1 })
    const checkout = (status: number) =>
      concordat.transaction(async (tx) => [await call(tx, stock, {}), await call(tx, payments, { ...book(1), status })])
    await failure(checkout(402))
    await checkout(200)
    await expect.poll(() => seen).toEqual([['call 2', [1]]])
  })
})
