import { afterAll, expect, onTestFinished, test } from 'vitest'
import { SECRET } from '../../lab/support/joined-call.ts'
import { Concordat, type Transaction } from '../../src/client/index.ts'
import { type FakeServiceOptions, fakeService } from '../../src/exports/testing.ts'
import { connect, Servers } from '../deciding-database/deployment.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

async function openShop(options: Partial<FakeServiceOptions> = {}) {
  const orders = connect('pg', await servers.database('pg', await servers.deciding('pg')), 'orders')
  const stock = await fakeService('stock', { secret: SECRET, ...options })
  onTestFinished(() => stock.close())
  const shop = new Concordat({ decideIn: orders.resource, resources: [stock], secret: SECRET, create: true })
  onTestFinished(() => shop.close())
  const post = (tx: Transaction, path: string, how?: Parameters<Transaction['fetch']>[2]) =>
    tx.fetch(stock.url + path, { method: 'POST' }, how)
  return { stock, shop, post, states: () => stock.calls.map(({ url, state }) => `${url} ${state}`) }
}

test('a fake service shows each request, and whether its work has committed', async () => {
  const { stock, shop, post, states } = await openShop({ handler: ({ body }) => Response.json({ body }) })
  await shop.transaction(async (tx) => {
    await tx.fetch(`${stock.url}/price?of=lamp`)
    const response = await tx.fetch(`${stock.url}/take`, { method: 'PUT', headers: { guest: 'Ann' }, body: 'lamp' })
    expect([response.headers.get('content-type'), await response.json()]).toEqual([
      'application/json',
      { body: 'lamp' },
    ])
    expect(states()).toEqual(['/price?of=lamp readOnly', '/take prepared'])
  })
  expect(stock.calls.splice(0)[1]).toMatchObject({ method: 'PUT', headers: { guest: 'Ann' }, state: 'committed' })

  const failing = shop.transaction(async (tx) => {
    await post(tx, '/joined')
    await fetch(`${stock.url}/plain`, { method: 'POST' })
    throw new Error('no')
  })
  await expect(failing).rejects.toThrow('no')
  expect(states()).toEqual(['/joined rolledBack', '/plain outside'])
  expect(await shop.resolve()).toMatchObject({ inDoubt: [], problems: [] })
})

test('a failure of its handler aborts the transaction, unless the call is optional', async () => {
  const error = new Error('an assertion of the test')
  const handler: FakeServiceOptions['handler'] = ({ url }) => {
    if (url === '/throws') throw error
    return url === '/sold-out' ? new Response('sold out', { status: 409 }) : undefined
  }
  const { stock, shop, post, states } = await openShop({ handler })
  await expect(shop.transaction((tx) => post(tx, '/sold-out'))).rejects.toMatchObject({
    reason: 'callFailed',
    participant: 'stock',
    retryable: false,
  })
  await shop.transaction(async (tx) => {
    expect((await post(tx, '/throws', { optional: true })).status).toBe(500)
    await post(tx, '/take')
  })
  expect(states()).toEqual(['/sold-out rolledBack', '/throws rolledBack', '/take committed'])
  expect(stock.calls[1]!.error).toBe(error)
})

test('it refuses a second call after a write, unless that is independent', async () => {
  const { shop, post, states } = await openShop({ writes: ({ url }) => url !== '/search' })
  const twice = (independent: boolean) =>
    shop.transaction(async (tx) => {
      await post(tx, '/search')
      await post(tx, '/first')
      await post(tx, '/second', { independent })
    })
  await expect(twice(false)).rejects.toThrow('JOIN_WRITTEN')
  await twice(true)
  expect(states()).toEqual([
    ...['/search readOnly', '/first rolledBack'],
    ...['/search readOnly', '/first committed', '/second committed'],
  ])
})

test('it refuses a caller with another secret, and invalid options', async () => {
  const { stock, shop, post } = await openShop({ secret: `not ${SECRET}` })
  await expect(shop.transaction((tx) => post(tx, '/take'))).rejects.toThrow('JOIN_UNAUTHORIZED')
  expect(stock.calls).toEqual([])
  await expect(fakeService('stock', { secret: undefined })).rejects.toThrow('secret')
  await expect(fakeService('stock', { secret: SECRET, handler: {} as never })).rejects.toThrow('handler')
})
