// One replica of an application, as a process of its own. It reads requests from stdin and answers on stdout, in lines of JSON.
import { createInterface } from 'node:readline'
import pg from 'pg'
import { Concordat, type DecidingDatabaseOptions, type TransactionOptions } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { armFromEnvironment, dieOrWait } from '../../src/operator/cli/serve/armed-failpoint.ts'

export interface Orders extends Pick<DecidingDatabaseOptions, 'keepMs' | 'synchronousFailover'> {
  /** By name. `flights` decides. */
  readonly urls: Readonly<Record<string, string>>
  /** Whether the deciding database uses postgres.js in place of `pg`. */
  readonly usesPostgresJs?: boolean
  /** By name: the URLs of `settle` pools. */
  readonly settle?: Readonly<Record<string, string>>
  /** The size of each pool. */
  readonly max?: number
  /** That of the deciding database, if it differs. */
  readonly decidingMax?: number
}

/** The name of a database, and SQL. */
export type Statement = readonly [string, string]

export type Request =
  | { readonly kind: 'transaction'; readonly statements: readonly Statement[]; readonly options: TransactionOptions }
  | { readonly kind: 'query'; readonly statement: Statement }
  | { readonly kind: 'outcome'; readonly txid: string }
  | { readonly kind: 'resolve' | 'oldestInDoubtMs' | 'endPools' }

export interface Failure {
  readonly message: string
  readonly code: string | undefined
  readonly reason: string | undefined
  readonly participant: string | undefined
  readonly retryable: boolean | undefined
  readonly txid: string | undefined
}

export interface Line {
  readonly id?: number
  readonly value?: unknown
  readonly failure?: Failure
  readonly warning?: string
}

const {
  urls,
  usesPostgresJs = false,
  settle = {},
  max: othersMax = 4,
  decidingMax = othersMax,
  ...options
} = JSON.parse(process.argv[2] ?? '') as Orders

armFromEnvironment(
  process.env,
  () => {},
  (hit, instruction, taken) =>
    instruction[1] === 'stall' ? void process.kill(process.pid, 'SIGSTOP') : dieOrWait(hit, instruction, taken),
)

const pools: { end(): Promise<void> }[] = []

function pgPool(connectionString: string, max: number): pg.Pool {
  const pool = new pg.Pool({ connectionString, max }).on('error', () => {})
  pools.push(pool)
  return pool
}

/** Loads only the drivers that it needs, because tests start hundreds of these processes. */
async function open(name: string, url: string) {
  const max = name === 'flights' ? decidingMax : othersMax
  if (name === 'flights' && usesPostgresJs) {
    const pool = (await import('postgres')).default(url, { max, onnotice: () => {} })
    pools.push(pool)
    const resource = postgres(pool, { name })
    return { resource, query: async (sql: string): Promise<unknown> => resource.sql.unsafe(sql) }
  }
  if (url.startsWith('postgres:')) {
    const direct = settle[name]
    const resource = postgres(pgPool(url, max), { name, ...(direct !== undefined && { settle: pgPool(direct, max) }) })
    return { resource, query: (sql: string): Promise<unknown> => resource.query(sql) }
  }
  const pool = (await import('mysql2/promise')).createPool({ uri: url, connectionLimit: max })
  pools.push(pool)
  const resource = mysql(pool, { name })
  return { resource, query: (sql: string): Promise<unknown> => resource.query(sql) }
}

function write(line: Line): void {
  console.log(JSON.stringify(line))
}

const databases = new Map(
  await Promise.all(Object.entries(urls).map(async ([name, url]) => [name, await open(name, url)] as const)),
)
const concordat = new Concordat({
  decideIn: databases.get('flights')!.resource,
  resources: [...databases.values()].map(({ resource }) => resource),
  create: true,
  // Only a test that sets a deadline may depend on one.
  timeoutMs: 600_000,
  logger: { debug() {}, info() {}, error() {}, warn: (_: object, warning: string) => write({ warning }) },
  ...options,
})

async function run([name, sql]: Statement): Promise<void> {
  await databases.get(name)!.query(sql)
}

async function answer(request: Request): Promise<unknown> {
  switch (request.kind) {
    case 'transaction':
      return concordat.transaction(request.options, async ({ txid }) => {
        for (const statement of request.statements) await run(statement)
        return txid
      })
    case 'query':
      return run(request.statement)
    case 'outcome':
      return concordat.outcome(request.txid, { timeoutMs: 120_000, presumeAbort: 'always' })
    case 'resolve':
      return concordat.resolve()
    case 'oldestInDoubtMs':
      return concordat.oldestInDoubtMs
    case 'endPools':
      return Promise.all(pools.map((pool) => pool.end()))
  }
}

// Nothing calls `close()` or `exit()`, also not at the end of stdin.
createInterface({ input: process.stdin }).on('line', (line) => {
  const { id, ...request } = JSON.parse(line) as Request & { readonly id: number }
  answer(request).then(
    (value) => write({ id, value }),
    ({ message, code, reason, participant, retryable, txid }: Failure) =>
      write({ id, failure: { message, code, reason, participant, retryable, txid } }),
  )
})
