// Runs list-append transactions until it is killed. After any message it only recovers.
import { openSync, writeSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import mysql2, { type RowDataPacket } from 'mysql2/promise'
import pg from 'pg'
import type { Operation } from '../../lab/history/index.ts'
import { Prng } from '../../src/base/prng.ts'
import type * as core from '../../src/exports/concordat.ts'
import type * as mysqlEntry from '../../src/exports/mysql.ts'
import type * as postgresEntry from '../../src/exports/postgres.ts'
import { type Entry, listOf, nowUs, type Order, planOperations, THREADS } from './plan.ts'

// The built package starts much faster than its sources, and every kill costs a start.
const entry = (name: string) => import(new URL(`../../dist/exports/${name}.js`, import.meta.url).href)
const { Concordat }: typeof core = await entry('concordat')
const { mysql }: typeof mysqlEntry = await entry('mysql')
const { postgres }: typeof postgresEntry = await entry('postgres')

const order = JSON.parse(process.argv[2]!) as Order
const journal = openSync(order.journal, 'a')
const note = (...line: Entry): void => void writeSync(journal, `${JSON.stringify(line)}\n`)

function open(url: string, index: number) {
  const [name, max] = [`db${index}`, THREADS + 2]
  if (url.startsWith('postgres')) {
    const resource = postgres(
      new pg.Pool({ connectionString: url, max }).on('error', () => {}),
      { name },
    )
    const read = 'SELECT elements FROM lists WHERE id = $1'
    const append = 'INSERT INTO lists VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET elements = lists.elements || $2'
    return {
      resource,
      read: async (key: unknown) => (await resource.query({ name: 'read', text: read, values: [key] })).rows[0],
      append: (...values: unknown[]) => resource.query({ name: 'append', text: append, values }),
    }
  }
  const resource = mysql(mysql2.createPool({ uri: url, connectionLimit: max, multipleStatements: true }), { name })
  const append = 'INSERT INTO lists VALUES (?, ?) ON DUPLICATE KEY UPDATE elements = CONCAT(elements, ?)'
  return {
    resource,
    read: async (key: unknown) =>
      (await resource.query<RowDataPacket[]>('SELECT elements FROM lists WHERE id = ?', [key]))[0][0],
    append: (key: unknown, text: unknown) => resource.query(append, [key, text, text]),
  }
}

const databases = order.urls.map(open)
const resources = databases.map(({ resource }) => resource)
const logger = { debug() {}, info() {}, warn() {}, error() {} }
const eachSerializable = Object.fromEntries(resources.map(({ name }) => [name, 'serializable' as const]))
const isolation = order.isolation === 'serializable' ? eachSerializable : order.isolation
const options = { isolation, timeoutMs: 2_000, logger }
const concordat =
  order.mode === 'embedded'
    ? await Concordat.embedded({ data: order.dataDir, resources, ...options })
    : order.mode === 'fleet'
      ? new Concordat({ coordinators: order.coordinators, ...options })
      : new Concordat({ decideIn: resources[0]!, resources, create: true, ...options })

async function carryOut(operations: readonly Operation[]): Promise<readonly Operation[]> {
  const done: Operation[] = []
  for (const operation of operations) {
    const database = databases[Number(operation.key) % 2]!
    if (operation.kind === 'append') await database.append(operation.key, ` ${operation.value}`)
    done.push(
      operation.kind === 'read'
        ? { ...operation, list: listOf((await database.read(operation.key))?.elements) }
        : operation,
    )
  }
  return done
}

const prng = new Prng(order.seed)
let value = order.number * 1_000_000
let committed = 0
let isWorking = true

async function work(thread: number): Promise<void> {
  while (isWorking) {
    const operations = planOperations(prng, nowUs() - order.startUs, () => ++value)
    note(nowUs(), thread, 'invoke', operations)
    try {
      const done = await concordat.transaction({ attempts: 2 }, () => carryOut(operations))
      note(nowUs(), thread, 'ok', done)
      if (++committed % 20 === 0) process.send?.(20)
    } catch (error) {
      const { code } = error as { code?: unknown }
      note(nowUs(), thread, /OUTCOME_UNKNOWN|ESCAPED/.test(String(code)) ? 'info' : 'fail')
      if (/UNSUPPORTED|MISCONFIGURED/.test(String(code))) throw error
    }
  }
}

process.on('disconnect', () => process.exit(1))
process.on('message', () => {
  isWorking = false
})
await Promise.all(Array.from({ length: THREADS }, (_, thread) => work(thread)))
process.send?.('idle')
for (; order.mode === 'database'; await pause(200)) await concordat.resolve().catch(() => {})
