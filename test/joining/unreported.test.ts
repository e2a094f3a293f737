// @module-tag slow
// A service without the middleware commits by itself, so nothing may repeat a call that it has answered with success.
import { expect, onTestFinished, test, vi } from 'vitest'
import { SECRET } from '../../lab/support/joined-call.ts'
import { silentLogger } from '../../src/base/index.ts'
import { Concordat, type Transaction } from '../../src/client/index.ts'
import { Refused, sagas } from '../../src/exports/saga.ts'
import { joiningOf, serve } from './joining.support.ts'
import { Shop } from './shop.support.ts'

const shop = new Shop()

const TRANSIENT = Object.assign(new Error('try again'), { retryable: true })

async function plainService() {
  const service = { calls: 0, call: (tx: Transaction) => tx.fetch(url) }
  const url = await serve((_, response) => response.end(String(++service.calls)))
  return service
}

/** A service that joins, and fails because it calls `call`. */
const MIDDLES = {
  async http(call: (tx: Transaction) => Promise<unknown>) {
    const url = await serve(
      shop.joins.node(async (request, response) => {
        await call(shop.joins.transaction(request)!).catch(() => {})
        response.writeHead(500).end()
      }),
    )
    return (tx: Transaction, optional: boolean) => tx.fetch(url, {}, { optional })
  },
  async run(call: (tx: Transaction) => Promise<unknown>) {
    return (tx: Transaction, optional: boolean) =>
      tx.call(async ({ ticket, report }) => report((await shop.joins.run(ticket, (tx) => call(tx!))).report), {
        optional,
      })
  },
}

test.for([
  ['http', false],
  ['http', true],
  ['run', false],
  ['run', true],
] as const)(
  'P10: the caller of a handler that made such a call does not retry (%s, optional: %s)',
  async ([via, optional]) => {
    const plain = await plainService()
    const middle = await MIDDLES[via](plain.call)
    const work = shop.concordat.transaction({ attempts: 3 }, async (tx) => {
      await middle(tx, optional).catch(() => {})
      throw TRANSIENT
    })
    await expect(work).rejects.toMatchObject({ code: 'TXN_ABORTED', retryable: false })
    await expect(work).rejects.toThrow('may have committed by itself')
    expect(plain.calls).toBe(1)
  },
)

test.for<[string, (tx: Transaction) => Promise<unknown>]>([
  ['fetch', async (tx) => tx.fetch(await serve((_, response) => response.end()), {}, { optional: true })],
  ['call', (tx) => tx.call(() => {}, { optional: true })],
  ['headers and no status', (tx) => tx.headers({ optional: true }).then(() => tx.joined({}))],
  ['headers', (tx) => tx.headers({ optional: true }).then(() => tx.joined({}, 200))],
])('P10: an optional call with %s also prevents the retry', async ([, call]) => {
  let attempts = 0
  const work = shop.concordat.transaction({ attempts: 2 }, async (tx) => {
    attempts += 1
    await call(tx).catch(() => {})
    throw TRANSIENT
  })
  await expect(work).rejects.toMatchObject({ code: 'TXN_ABORTED', retryable: false })
  expect(attempts).toBe(1)
})

test('P10: a response during the pause prevents the retry', async () => {
  let attempts = 0
  const work = shop.concordat.transaction({ attempts: 2 }, async (tx) => {
    attempts += 1
    await tx.headers()
    // The pause begins a few promises after the hooks, and ends with a timer.
    const respond = async () => {
      for (let count = 0; count < 100; count++) await undefined
      expect(() => tx.joined({}, 200)).toThrow()
    }
    tx.afterRollback(() => void respond())
    throw TRANSIENT
  })
  await expect(work).rejects.toMatchObject({ code: 'TXN_ABORTED', retryable: false })
  expect(attempts).toBe(1)
})

test.for(['step', 'compensation'] as const)('P10: a saga is stuck after such a call in a %s', async (place) => {
  const plain = await plainService()
  const concordat = new Concordat({ coordinators: shop.fleet.addresses, secret: SECRET })
  const runner = sagas(concordat, { name: 'test', database: shop.stock, create: true, logger: { ...silentLogger } })
  onTestFinished(() => runner.close().then(() => concordat.close()))
  const call = (tx: Transaction) => plain.call(tx).then(() => {})
  const order = runner.define(place, async (saga) => {
    await saga.step('pay', place === 'step' ? call : () => {}, { compensate: (_, tx) => call(tx) })
    throw new Refused('sold out')
  })
  await runner.start()
  const running = order.run('1', null, { waitMs: 20_000 })
  await expect(running).rejects.toMatchObject({ code: 'SAGA_STUCK' })
  await expect(running).rejects.toThrow('may have committed by itself')
  expect(plain.calls).toBe(1)
})

test('P10: a saga is stuck if the response arrives between two attempts', async () => {
  const concordat = new Concordat({ coordinators: shop.fleet.addresses, secret: SECRET })
  let respond = () => {}
  // The saga logs a failed attempt before its pause.
  const logger = { ...silentLogger, info: () => respond(), warn: () => respond() }
  const runner = sagas(concordat, { name: 'test', database: shop.stock, create: true, logger })
  onTestFinished(() => runner.close().then(() => concordat.close()))
  let attempts = 0
  const order = runner.define('late', (saga) =>
    saga.step('pay', async (tx) => {
      if (++attempts > 1) return
      await tx.headers()
      respond = () => expect(() => tx.joined({}, 200)).toThrow()
      throw TRANSIENT
    }),
  )
  await runner.start()
  await expect(order.run('1', null, { waitMs: 20_000 })).rejects.toMatchObject({ code: 'SAGA_STUCK' })
  expect(attempts).toBe(1)
})

test('P10: a handler that has forwarded a copy of its ticket is not retried', async () => {
  const plain = await plainService()
  const [gateway, last] = await Promise.all([shop.service(), shop.service()])
  const lastUrl = await serve(
    last.node(async (request, response) => {
      await plain.call(last.transaction(request)!)
      response.writeHead(500).end()
    }),
  )
  const url = await serve((request, response) => {
    const headers = { 'concordat-tx': String(request.headers['concordat-tx']) }
    gateway.node(async () => response.writeHead((await fetch(lastUrl, { headers })).status).end())(request, response)
  })
  const work = shop.concordat.transaction({ attempts: 2 }, (tx) => tx.fetch(url))
  await expect(work).rejects.toMatchObject({ code: 'TXN_ABORTED', retryable: false })
  expect(plain.calls).toBe(1)
})

test('joins.fetch reports such a call although its handler throws, and warns of that error', async () => {
  const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warning.mockRestore())
  const plain = await plainService()
  const joins = await joiningOf(shop.fleet, { resources: [shop.stock] })
  const handle = joins.fetch(async (request) => {
    await plain.call(joins.transaction(request)!)
    throw new Error('out of stock')
  })
  const work = shop.concordat.transaction({ attempts: 2 }, async (tx) => {
    const { headers, status } = await handle(new Request('http://service.invalid/', { headers: await tx.headers() }))
    tx.joined(headers, status)
  })
  await expect(work).rejects.toMatchObject({ code: 'TXN_ABORTED', retryable: false })
  expect(warning).toHaveBeenCalledWith(expect.stringContaining('out of stock'), expect.anything())
})
