// @module-tag slow
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { expect, test } from 'vitest'
import { SECRET } from '../../lab/support/joined-call.ts'
import { Concordat, service } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { LocalServer } from '../../src/demo/local-databases/index.ts'
import { joining } from '../../src/participant/joining/index.ts'
import { testServers } from '../support/fixtures.support.ts'

const CHECKOUTS = 30

/** With the driver's default pool of ten connections. */
function openDatabase(stack: AsyncDisposableStack, server: LocalServer, name: string) {
  if (server.kind === 'postgres') {
    const pool = stack.adopt(new pg.Pool({ connectionString: server.url(name) }), (each) => each.end())
    const resource = postgres(pool, { name })
    return { resource, query: async (sql: string): Promise<unknown> => (await resource.query(sql)).rows }
  }
  const pool = stack.adopt(mysql2.createPool(server.url(name)), (each) => each.end())
  const resource = mysql(pool, { name })
  return { resource, query: async (sql: string): Promise<unknown> => (await resource.query(sql))[0] }
}

async function createDatabase(stack: AsyncDisposableStack, server: LocalServer, name: string) {
  const admin =
    server.kind === 'postgres' ? new pg.Pool({ connectionString: server.url() }) : mysql2.createPool(server.url())
  await (admin as pg.Pool).query(`create database ${name}`)
  await admin.end()
  const database = openDatabase(stack, server, name)
  await database.query('create table counters (id int primary key, n int not null)')
  await database.query(`insert into counters values ${Array.from({ length: CHECKOUTS + 1 }, (_, id) => `(${id}, 0)`)}`)
  return database
}

const increment = (id: number): string => `update counters set n = n + 1 where id = ${id}`

/** @param beforeCommit delays each request to commit a branch */
async function startService(
  stack: AsyncDisposableStack,
  server: LocalServer,
  name: string,
  beforeCommit?: () => unknown,
) {
  const { resource, query } = await createDatabase(stack, server, name)
  const joins = stack.use(await joining({ name, secret: SECRET, resources: [resource], create: true }))
  const handle = joins.node(async (request, response) => {
    await query(increment(Number(request.url?.slice(1)))).catch(() => response.writeHead(500))
    response.end()
  })
  const http = createServer(async (request, response) => {
    if (request.url?.endsWith('/v1/commit')) await beforeCommit?.()
    handle(request, response)
  })
  await once(http.listen(0, '127.0.0.1'), 'listening')
  stack.defer(() => http.close().closeAllConnections())
  return { name, query, url: `http://127.0.0.1:${(http.address() as AddressInfo).port}` }
}

async function checkOutOneItem(start: 'startPostgres' | 'startMariadb'): Promise<void> {
  const server = await testServers()[start]()
  await using stack = new AsyncDisposableStack()
  const orders = await createDatabase(stack, server, 'orders')
  const [stock, payments] = [await startService(stack, server, 'stock'), await startService(stack, server, 'payments')]
  const services = [stock, payments].map(({ name, url }) => service(name, { url: `${url}/concordat` }))
  // With three replicas, more calls wait for the item than its service has connections.
  const replicas = [0, 1, 2].map(() => {
    const { resource, query } = openDatabase(stack, server, 'orders')
    const concordat = new Concordat({
      decideIn: resource,
      resources: [resource, ...services],
      secret: SECRET,
      create: true,
    })
    return { concordat: stack.adopt(concordat, (each) => each.close()), query }
  })
  const checkOut = (customer: number, { concordat, query }: (typeof replicas)[number]): Promise<void> =>
    concordat.transaction(async (tx) => {
      await query(increment(customer))
      const urls = [`${stock.url}/0`, `${payments.url}/${customer}`]
      for (const url of customer % 2 === 0 ? urls : urls.reverse()) await tx.fetch(url, { method: 'POST' })
    })

  for (const count of [1, replicas.length]) {
    const checkouts = Array.from({ length: CHECKOUTS }, (_, at) => checkOut(at + 1, replicas[at % count]!))
    const failures = (await Promise.allSettled(checkouts)).flatMap((each) =>
      'reason' in each ? String(each.reason) : [],
    )
    expect(failures, `with ${count} of the callers`).toEqual([])
  }
  for (const { query } of [orders, stock, payments])
    expect(await query('select cast(sum(n) as char(2)) as n from counters')).toEqual([{ n: String(2 * CHECKOUTS) }])
}

test('thirty concurrent checkouts of one item all commit on PostgreSQL, with default pools and options', () =>
  checkOutOneItem('startPostgres'))

test(
  'thirty concurrent checkouts of one item all commit on MariaDB, with default pools and options',
  { tags: ['mariadb'] },
  () => checkOutOneItem('startMariadb'),
)

test('recovery reports nothing if a service has listed a branch of its neighbour, which then commits it', {
  tags: ['mariadb'],
}, async () => {
  const server = await testServers().startMariadb()
  await using stack = new AsyncDisposableStack()
  const { resource } = await createDatabase(stack, server, 'orders')
  const [paymentsAsked, stockAsked] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  // XA lists the branches of the whole server, but `stock` has no witness row of this one.
  const stock = await startService(stack, server, 'stock', () => {
    stockAsked.resolve()
    return checkout
  })
  const payments = await startService(stack, server, 'payments', () => {
    paymentsAsked.resolve()
    return stockAsked.promise
  })
  const services = [stock, payments].map(({ name, url }) => service(name, { url: `${url}/concordat` }))
  const concordat = new Concordat({
    decideIn: resource,
    resources: [resource, ...services],
    secret: SECRET,
    create: true,
  })
  stack.defer(() => concordat.close())

  const checkout: Promise<unknown> = concordat.transaction((tx) => tx.fetch(`${payments.url}/0`, { method: 'POST' }))
  await paymentsAsked.promise
  expect(await concordat.resolve()).toMatchObject({ problems: [], inDoubt: [] })
  await checkout
})
