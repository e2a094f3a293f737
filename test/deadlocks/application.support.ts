// One replica of an application with deciding databases. It runs each transaction step by step, as lines of JSON on stdin tell it.
import { createInterface } from 'node:readline'
import pg from 'pg'
import { Concordat, type DecidingDatabaseOptions, Tenants, type Transaction } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Driver } from '../deciding-database/deployment.support.ts'

export interface Shard {
  readonly name: string
  readonly driver: Driver
  readonly url: string
}

export interface Orders extends Pick<DecidingDatabaseOptions, 'deadlockDetection'> {
  readonly shards: readonly Shard[]
  /** On the servers of `shards`, with pools of two sessions. */
  readonly tenants?: readonly Shard[]
  /** The size of each pool. */
  readonly max?: number
  /** Whether every shard decides. Otherwise the first one does. */
  readonly isList?: boolean
}

/** Without statements it commits. Several run at the same time. */
export interface Step {
  readonly id: number
  readonly tx: number
  readonly statements: readonly (readonly [shard: string, sql: string])[]
}

export interface Failure {
  readonly message: string
  readonly reason?: string
  readonly participant?: string
  readonly retryable?: boolean
}

export interface Line {
  readonly id?: number
  readonly txid?: string
  readonly failure?: Failure
  readonly warning?: string
}

const {
  shards,
  tenants: known,
  max: size = 10,
  isList = false,
  ...options
} = JSON.parse(process.argv[2] ?? '') as Orders

async function open({ name, driver, url }: Shard, max = size) {
  if (driver === 'postgres.js') {
    const resource = postgres((await import('postgres')).default(url, { max, onnotice: () => {} }), { name })
    return { resource, query: async (sql: string): Promise<unknown> => resource.sql.unsafe(sql) }
  }
  if (driver === 'pg') {
    const resource = postgres(
      new pg.Pool({ connectionString: url, max }).on('error', () => {}),
      { name },
    )
    return { resource, query: (sql: string): Promise<unknown> => resource.query(sql) }
  }
  const resource = mysql((await import('mysql2/promise')).createPool({ uri: url, connectionLimit: max }), { name })
  return { resource, query: (sql: string): Promise<unknown> => resource.query(sql) }
}

function write(line: Line): void {
  console.log(JSON.stringify(line))
}

const databases = new Map(await Promise.all(shards.map(async (shard) => [shard.name, await open(shard)] as const)))
const resources = [...databases.values()].map(({ resource }) => resource)
const tenants = new Tenants({
  servers: resources,
  connectionsMax: 10,
  async open(name) {
    const database = await open(known!.find((shard) => shard.name === name)!, 2)
    databases.set(name, database)
    return database.resource
  },
})
const concordat = new Concordat({
  decideIn: isList ? resources : resources[0]!,
  resources: known === undefined ? resources : [tenants],
  create: true,
  timeoutMs: 600_000,
  logger: { debug() {}, info() {}, error() {}, warn: (_: object, warning: string) => write({ warning }) },
  ...options,
})

/** By transaction: passes it its next step. */
const idle = new Map<number, (step: Step) => void>()

async function run([name, sql]: Step['statements'][number]): Promise<void> {
  if (known?.some((shard) => shard.name === name)) await tenants.get(name)
  await databases.get(name)!.query(sql)
}

function begin(first: Step): void {
  let step = first
  const work = async ({ txid, signal }: Transaction): Promise<void> => {
    while (step.statements.length > 0) {
      await Promise.all(step.statements.map(run))
      // A victim's statement may still get its lock.
      signal.throwIfAborted()
      write({ id: step.id, txid })
      step = await new Promise((resolve) => idle.set(first.tx, resolve))
    }
  }
  concordat.transaction(work).then(
    () => write({ id: step.id }),
    ({ message, reason, participant, retryable }) =>
      write({ id: step.id, failure: { message, reason, participant, retryable } }),
  )
}

createInterface({ input: process.stdin }).on('line', (line) => {
  const step = JSON.parse(line) as Step
  const resume = idle.get(step.tx) ?? begin
  resume(step)
})
