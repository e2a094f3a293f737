// One replica of an application whose requests have keys. It answers each line of stdin with a line of JSON.
import { createInterface } from 'node:readline'
import pg from 'pg'
import { Concordat } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Driver, Place } from './shop.support.ts'

export interface Orders {
  /** The first is the home of the keys. */
  readonly databases: readonly (Place & { readonly name: string; readonly driver: Driver })[]
  /** With neither, the first database decides. */
  readonly coordinators?: readonly string[]
  readonly dataDir?: string
}

export interface Answer {
  readonly call: number
  /** The result: the txid that the bookings have. */
  readonly txid?: string
  readonly hasRun?: boolean
  readonly code?: string
}

async function open({ name, driver, url, schema }: Orders['databases'][number]) {
  if (driver === 'postgres.js') {
    const pool = (await import('postgres')).default(url, {
      max: 5,
      onnotice: () => {},
      connection: { search_path: schema },
    })
    const resource = postgres(pool, { name })
    return { resource, query: async (sql: string): Promise<unknown> => resource.sql.unsafe(sql) }
  }
  if (driver === 'pg') {
    const pool = new pg.Pool({ connectionString: url, max: 5, options: `-c search_path=${schema}` })
    const resource = postgres(
      pool.on('error', () => {}),
      { name },
    )
    return { resource, query: (sql: string): Promise<unknown> => resource.query(sql) }
  }
  const resource = mysql((await import('mysql2/promise')).createPool({ uri: url, connectionLimit: 5 }), { name })
  return { resource, query: (sql: string): Promise<unknown> => resource.query(sql) }
}

const { databases: places, coordinators, dataDir } = JSON.parse(process.argv[2] ?? '') as Orders
const databases = await Promise.all(places.map(open))
const resources = databases.map(({ resource }) => resource)
const keys = { home: resources[0]!, create: true }
const concordat =
  dataDir !== undefined
    ? await Concordat.embedded({ data: dataDir, resources, keys })
    : new Concordat(coordinators ? { coordinators, keys } : { decideIn: resources[0]!, resources, create: true })

// Nothing calls `close()` or `exit()`, also not at the end of stdin.
createInterface({ input: process.stdin }).on('line', (line) => {
  const { call, request } = JSON.parse(line) as { readonly call: number; readonly request: number }
  const write = (answer: Omit<Answer, 'call'>): void => console.log(JSON.stringify({ call, ...answer }))
  let hasRun = false
  concordat
    .transaction({ scope: 'test', key: `request ${request}`, fingerprint: String(request) }, async ({ txid }) => {
      hasRun = true
      for (const { query } of databases) await query(`INSERT INTO bookings (id, txid) VALUES (${request}, '${txid}')`)
      return txid
    })
    .then(
      (txid) => write({ txid, hasRun }),
      ({ code = 'none' }: { readonly code?: string }) => write({ code }),
    )
})
