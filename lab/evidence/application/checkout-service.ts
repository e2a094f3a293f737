// One replica of a service. It reports its port to the harness.
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { joining } from 'concordat/joining'
import { type Checkout, SECRET, type ServiceOrder } from '../workloads/checkout-model.ts'

const { name, database: url, services, variant } = JSON.parse(process.argv[2]!) as ServiceOrder
process.on('disconnect', () => process.exit(1))

/** Loads only one driver, because a replica is started many times. */
async function openDatabase() {
  if (url.startsWith('mysql:')) {
    const [{ mysql }, { createPool }] = await Promise.all([import('concordat/mysql'), import('mysql2/promise')])
    const resource = mysql(createPool(url), { name })
    return { resource, query: (sql: string, values: (string | number)[]) => resource.query(sql, values) }
  }
  const [{ postgres }, { Pool }] = await Promise.all([import('concordat/postgres'), import('pg')])
  const pool = new Pool({ connectionString: url }).on('error', () => {})
  const resource = postgres(pool, { name })
  const numbered = (sql: string): string => sql.split('?').reduce((text, rest, at) => `${text}$${at}${rest}`)
  return { resource, query: (sql: string, values: (string | number)[]) => resource.query(numbered(sql), values) }
}

const { resource, query } = await openDatabase()
const joins = await joining({ name, secret: SECRET, resources: [resource] })

/** @returns the status */
async function handle(request: IncomingMessage): Promise<number> {
  const checkout = (await json(request)) as Checkout
  await query('INSERT INTO executions VALUES (?, ?)', [checkout.execution, checkout.request])
  if (name === 'stock') await query('UPDATE items SET taken = taken + 1 WHERE id = ?', [checkout.item])
  if (name !== 'payments') return 200
  const sender = variant === 'plain calls' ? globalThis : joins.transaction(request)!
  const response = await sender.fetch(services.ledger, { method: 'POST', body: JSON.stringify(checkout) })
  await response.arrayBuffer()
  return checkout.isDeclined ? 402 : response.status
}

async function respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
  response.writeHead(await handle(request).catch(() => 500)).end()
}

const server = createServer(joins.node(respond))
server.listen(0, '127.0.0.1', () => process.send?.((server.address() as AddressInfo).port))
