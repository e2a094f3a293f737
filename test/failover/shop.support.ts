// One replica of a shop. It places orders in two databases without pause, and prints each result as a line of JSON. It has no logger.
import { subscribe } from 'node:diagnostics_channel'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import pg from 'pg'
import postgresJs from 'postgres'
import { Concordat, type RecoveryProblem } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'

export interface ShopOrders {
  /** That of the deciding database. */
  readonly ordersUrl: string
  readonly paymentsUrl: string
  readonly driver: 'pg' | 'postgres.js'
  readonly witness?: boolean
  readonly synchronousFailover?: boolean
}

export type Answer = 'committed' | 'aborted' | 'unknown'

export interface ShopLine {
  readonly txid?: string
  readonly answer?: Answer
  readonly warning?: string
  readonly problem?: RecoveryProblem
  /** No order is running, and none begins any more. */
  readonly isIdle?: true
}

const CALLERS = 6
const INSERT = 'INSERT INTO items VALUES ($1)'

const { ordersUrl, paymentsUrl, driver, witness = false, ...options } = JSON.parse(process.argv[2] ?? '') as ShopOrders
const write = (line: ShopLine): void => console.log(JSON.stringify(line))

function open(name: string, url: string) {
  if (driver === 'postgres.js') {
    const resource = postgres(postgresJs(url, { onnotice: () => {}, backoff: () => 0.2 }), { name, witness })
    return { resource, insert: async (txid: string): Promise<unknown> => resource.sql.unsafe(INSERT, [txid]) }
  }
  const pool = new pg.Pool({ connectionString: url }).on('error', () => {})
  const resource = postgres(pool, { name, witness })
  return { resource, insert: (txid: string): Promise<unknown> => resource.query(INSERT, [txid]) }
}

const [orders, payments] = [open('orders', ordersUrl), open('payments', paymentsUrl)]
const concordat = new Concordat({ decideIn: orders.resource, resources: [payments.resource], create: true, ...options })

process.on('warning', ({ message }) => write({ warning: message }))
const reported = new Set<string>()
subscribe('concordat:recovery', (status) => {
  for (const problem of (status as { problems: readonly RecoveryProblem[] }).problems) {
    if (!reported.has(problem.message)) write({ problem })
    reported.add(problem.message)
  }
})

let isOpen = true
createInterface({ input: process.stdin })
  .on('line', () => {
    isOpen = false
  })
  .on('close', () => process.exit())

async function call(databases: readonly (typeof orders)[]): Promise<void> {
  while (isOpen) {
    let txid = ''
    const answer = await concordat
      .transaction(async (tx) => {
        txid = tx.txid
        for (const { insert } of databases) await insert(txid)
      })
      .then(
        (): Answer => 'committed',
        ({ code }): Answer => (code === 'TXN_OUTCOME_UNKNOWN' ? 'unknown' : 'aborted'),
      )
    write({ txid, answer })
    if (answer !== 'committed') await pause(300)
  }
}

await Promise.all(Array.from({ length: CALLERS }, (_, at) => call(at % 2 ? [orders, payments] : [payments, orders])))
write({ isIdle: true })
