import { Concordat, service, type Transaction } from 'concordat'
import { postgres } from 'concordat/postgres'
import pg from 'pg'
import { TIMEOUT_MS } from '../journal.ts'
import { type Checkout, ITEMS, SECRET, SERVICES, type ServiceName } from '../workloads/checkout-model.ts'
import { order, prng, sometimesThrow, work } from './worker.ts'

/** Short, so that commit rows and witness rows are deleted under faults too. */
const KEEP_MS = 30_000

const urls = order.services!
const isControl = order.variant === 'plain calls'
const pool = new pg.Pool({ connectionString: order.urls[0] }).on('error', () => {})
const orders = postgres(pool, { name: 'orders' })
const concordat = new Concordat({
  decideIn: orders,
  resources: [orders, ...SERVICES.map((name) => service(name, { url: `${urls[name]}/concordat` }))],
  secret: SECRET,
  create: true,
  timeoutMs: TIMEOUT_MS,
  keepMs: KEEP_MS,
})

function send(tx: Transaction, name: ServiceName, checkout: Checkout): Promise<Response> {
  const init = { method: 'POST', body: JSON.stringify(checkout) }
  return isControl ? fetch(urls[name], init) : tx.fetch(urls[name], init, { optional: checkout.isDeclined === true })
}

async function call(tx: Transaction, name: ServiceName, checkout: Checkout): Promise<void> {
  const response = await send(tx, name, checkout)
  await response.arrayBuffer()
  if (!response.ok && !checkout.isDeclined) throw new Error(`${name} answered ${response.status}`)
}

let executions = 0

async function execute(tx: Transaction, request: string): Promise<string> {
  const checkout = { execution: `${order.number}-${++executions}`, request, item: prng.below(ITEMS) }
  await orders.query('INSERT INTO executions VALUES ($1, $2)', [checkout.execution, request])
  // This leaves a prepared branch in the ledger, which must not commit although the transaction does.
  if (prng.chance(0.1)) await call(tx, 'payments', { ...checkout, isDeclined: true })
  const names = ['stock', 'payments'] as const
  if (prng.chance(0.5)) await Promise.all(names.map((name) => call(tx, name, checkout)))
  else for (const name of names) await call(tx, name, checkout)
  sometimesThrow()
  return checkout.execution
}

/** The request of each client that has no result yet. */
const unanswered = new Map<number, string>()

work({
  plan(client, period) {
    const shared = `${prng.chance(0.5) ? prng.below(period + 1) : period}/${client}`
    // One request in five is one that other processes may submit too, now or earlier.
    return unanswered.get(client) ?? (prng.chance(0.2) ? shared : `${period}/${client}/${order.number}`)
  },
  async perform(request, client) {
    unanswered.set(client, request)
    const execution = await concordat.transaction({ scope: 'test', key: request }, (tx) => execute(tx, request))
    unanswered.delete(client)
    return execution
  },
})
