// Mistakes in the set-up of services, and bad requests, are refused before any work.
import { inspect } from 'node:util'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { SECRET } from '../../lab/support/joined-call.ts'
import { systemClock } from '../../src/base/index.ts'
import { type Concordat, service } from '../../src/client/index.ts'
import { joining } from '../../src/participant/joining/index.ts'
import { credentialHeaders } from '../../src/protocol/http/index.ts'
import { connect, Servers } from '../deciding-database/deployment.support.ts'
import { serve } from '../joining/joining.support.ts'
import { failure } from '../support/fixtures.support.ts'
import { book, call, callerOf, databaseFor, idsIn, startService, without } from './shop.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

const OTHER = 'another secret of enough length'

async function ticketOf(concordat: Concordat): Promise<string> {
  const { ticket } = await failure<{ ticket: string }>(
    concordat.transaction(async (tx) => Promise.reject({ ticket: (await tx.headers())['concordat-tx'] })),
  )
  return ticket
}

test('a caller that could not end the branches of a service is refused before the handler runs, and is told why', async () => {
  const stock = await startService(servers, 'pg', 'stock')
  const replica = await callerOf(servers, 'pg', [stock])
  const url = `${stock.url}concordat`
  const payments = await startService(servers, 'pg', 'payments')
  for (const [options, message] of [
    [{ secret: OTHER }, /JOIN_UNAUTHORIZED.*same secret/],
    [{ resources: [] }, /add service\('stock', \{ url \}\)/],
    [{ resources: [service('payments', { url })] }, /JOIN_UNKNOWN_SERVICE.*add service\('stock', \{ url \}\)/],
    [{ resources: [service('stock', { url: `${payments.url}concordat` })] }, /answers as payments/],
    [{ resources: [service('stock', { url, secret: OTHER })] }, /JOIN_UNKNOWN_SERVICE.*401/],
    [
      { resources: [service('stock', { url: `${await serve((_, response) => response.writeHead(404).end())}other` })] },
      /JOIN_UNKNOWN_SERVICE.*under \/concordat.*other/,
    ],
  ] as const) {
    const error = await failure(replica(options).concordat.transaction((tx) => call(tx, stock, book(1))))
    expect(error).toMatchObject({ retryable: false, message: expect.stringMatching(message) })
    expect(inspect(error)).not.toMatch(new RegExp(`${SECRET}|${OTHER}`))
  }
  expect(stock.handled).toBe(0)
})

test('a service whose endpoints have never answered refuses calls until they do', async () => {
  const stock = await startService(servers, 'pg', 'stock')
  const { concordat } = (await callerOf(servers, 'pg', [stock]))()
  const checkout = () => concordat.transaction((tx) => call(tx, stock, book(1)))
  stock.proxy = without('/concordat')
  expect(await failure(checkout())).toMatchObject({ retryable: true, participant: 'stock' })
  stock.proxy = undefined
  await checkout()
  expect([stock.handled, await idsIn(stock.database)]).toEqual([1, [1]])
})

test('a ticket that is changed, expired or from 0.5.0 is refused before the handler runs', async () => {
  const stock = await startService(servers, 'pg', 'stock')
  const ticket = await ticketOf((await callerOf(servers, 'pg', [stock]))().concordat)
  const clock = { ...systemClock, wallMs: () => Date.now() + 31_000 }
  const later = await joining({ name: 'stock', secret: SECRET, resources: [stock.database.resource] }, { clock })
  onTestFinished(() => later.close())
  const [, , txid] = ticket.split(';')
  const send = async (given: string) => {
    const response = await fetch(stock.url, { method: 'POST', headers: { 'concordat-tx': given }, body: '{}' })
    return [response.status, ((await response.json()) as { code: string }).code]
  }
  expect(await send(ticket.replace(txid!, `${txid!.slice(0, -12)}0123456789ab`))).toEqual([401, 'JOIN_UNAUTHORIZED'])
  expect(await send(ticket.replace(';stock;', ';stock,other;'))).toEqual([401, 'JOIN_UNAUTHORIZED'])
  expect(await send(`j1;decide-in;${txid};0;ff00000000000000;30000`)).toEqual([400, 'JOIN_BAD_HEADER'])
  expect(await later.run(ticket, () => expect.unreachable())).toMatchObject({ error: { code: 'JOIN_OVER' } })
  expect(stock.handled).toBe(0)
})

test('a secret can be replaced while calls go on', async () => {
  const stock = await startService(servers, 'pg', 'stock', { secret: [SECRET, OTHER] })
  const replica = await callerOf(servers, 'pg', [stock])
  for (const [id, secret] of [SECRET, [OTHER, SECRET]].entries())
    await replica({ secret }).concordat.transaction((tx) => call(tx, stock, book(id)))
  expect(await idsIn(stock.database)).toEqual([0, 1])
})

test('a database that cannot prepare is refused at the start with create, and otherwise before its first statement', async () => {
  const items = connect('pg', await servers.database('pg', await servers.deciding('pg')), 'items')
  const options = { name: 'stock', secret: SECRET, resources: [items.resource] }
  await expect(joining({ ...options, create: true })).rejects.toThrow('max_prepared_transactions')
  const joins = await joining(options)
  onTestFinished(() => joins.close())
  const url = await serve(
    joins.node((_, response) =>
      items
        .book(1)
        .finally(() => response.writeHead(500).end())
        .catch(() => {}),
    ),
  )
  const { concordat } = (await callerOf(servers, 'pg', [{ listed: service('stock', { url: `${url}concordat` }) }]))()
  expect(await failure(concordat.transaction((tx) => tx.fetch(url)))).toMatchObject({
    retryable: false,
    message: expect.stringContaining('max_prepared_transactions'),
  })
})

test('the endpoints need a signature, limit the size of a body, and end no branch but those of joined calls', async () => {
  const stock = await startService(servers, 'pg', 'stock')
  const txid = '01890a5d-ac96-774b-bcce-b302099a8057'
  const post = async (fields: object, secret = SECRET): Promise<number> => {
    const body = JSON.stringify({ participant: 'stock', txid, ...fields })
    const headers = credentialHeaders({ secret }, Math.floor(Date.now() / 1_000), {
      method: 'POST',
      target: '/v1/abort',
      body,
    })
    return (await fetch(`${stock.replicas[0]!.url}concordat/v1/abort`, { method: 'POST', headers, body })).status
  }
  const named = (cluster: string, branch: number) => ({ cluster, branch, gid: `cdt_${cluster}_${txid}_${branch}` })
  const own = named('at-0123abcde', 64)
  expect(await post(own)).toBe(200)
  expect(await post(own, OTHER)).toBe(401)
  expect(await post({ ...own, padding: 'x'.repeat(16 * 1024) })).toBe(400)
  expect(await post({ ...own, participant: 'payments' })).toBe(409)
  expect(await post(named('decide-in', 1))).toBe(409)
  expect(await post(named('at-0123abcde', 1))).toBe(400)
})

test('the error of a failed call names it without its query, and mentions optional after a 404', async () => {
  const stock = await startService(servers, 'pg', 'stock')
  const { concordat } = (await callerOf(servers, 'pg', [stock]))()
  const url = `${stock.url}items?key=hidden`
  const error = await failure(concordat.transaction((tx) => call(tx, { url }, { status: 404 })))
  expect(error.participant).toBe('stock')
  expect(error.message).toContain(`(POST ${stock.url}items) failed in "stock" with status 404`)
  expect(error.message).toContain('optional: true')
})

test('options that cannot work are refused at once, and no message shows a secret', async () => {
  const { resource } = connect('pg', await databaseFor(servers, 'pg'), 'items')
  const replica = await callerOf(servers, 'pg', [])
  const url = 'http://stock.internal/concordat'
  expect(() => service('stock', { url: 'stock.internal' })).toThrow(/option url must be an http or https URL/)
  expect(() => service('stock', { url: 'http://me:hidden@stock.internal' })).toThrow(/it is "http:\/\/…stock.internal"/)
  expect(() => service('stock', { url, token: OTHER })).toThrow(/https with a token/)
  expect(inspect(service('stock', { url, secret: OTHER }))).not.toContain(OTHER)
  expect(() => replica({ resources: [service('stock')] })).toThrow(/service\('stock', \{ url \}\)/)
  expect(() => replica({ resources: [service('stock', { url })], secret: undefined })).toThrow(/option secret/)
  expect(() => replica({ resources: [service('orders', { url })] })).toThrow(/different names/)
  expect(() => replica({ secret: 'short' })).toThrow(/at least 16 characters.*it is "5 characters"/)
  await expect(joining({ name: 'stock', secret: undefined, resources: [resource] })).rejects.toThrow(/option secret/)
  await expect(joining({ secret: SECRET, resources: [resource] })).rejects.toThrow(/option name/)
})
