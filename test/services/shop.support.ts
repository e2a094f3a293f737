import { type IncomingMessage, request, type ServerResponse } from 'node:http'
import { buffer, json } from 'node:stream/consumers'
import { onTestFinished } from 'vitest'
import { SECRET } from '../../lab/support/joined-call.ts'
import { silentLogger } from '../../src/base/index.ts'
import {
  type CallOptions,
  Concordat,
  type DecidingDatabaseOptions,
  type Service,
  service,
  type Transaction,
} from '../../src/client/index.ts'
import { type Joining, type JoiningOptions, joining } from '../../src/participant/joining/index.ts'
import {
  connect,
  type Database,
  type Driver,
  isPostgres,
  type Servers,
} from '../deciding-database/deployment.support.ts'
import { serve } from '../joining/joining.support.ts'

/** What a call asks its handler to do, in this order. */
export interface Work {
  readonly sql?: string
  readonly call?: { readonly url: string; readonly work: Work; readonly options?: CallOptions }
  readonly status?: number
}

export const book = (id: number): Work => ({ sql: `INSERT INTO bookings (id) VALUES (${id})` })

export function call(tx: Transaction, { url }: { url: string }, work: Work, options?: CallOptions): Promise<Response> {
  return tx.fetch(url, { method: 'POST', body: JSON.stringify(work) }, options)
}

export async function idsIn(database: Database): Promise<number[]> {
  return (await database.query('SELECT id FROM bookings ORDER BY id')).map(({ id }) => Number(id))
}

/** Sends the request to the next replica. */
type Forward = () => Promise<Response>

/** A service with two replicas behind a proxy that takes turns. */
export interface Replicated {
  readonly url: string
  readonly listed: Service
  /** For the test's own statements. */
  readonly database: Database
  readonly replicas: readonly { readonly joins: Joining; readonly database: Database; readonly url: string }[]
  /** The paths that the proxy has received. */
  readonly requests: string[]
  /** How often a handler has run. */
  handled: number
  /** Runs in the handler, after its statement. */
  also?: (database: Database, tx: Transaction) => unknown
  /** Replaces the proxy's behaviour. If it rejects, the connection breaks. */
  proxy?: ((path: string, forward: Forward) => Promise<Response>) | undefined
  /** The numbers of its prepared branches. */
  prepared(): Promise<number[]>
}

export async function startService(
  servers: Servers,
  driver: Driver,
  name: string,
  { max = 4, ...options }: Partial<JoiningOptions> & { readonly max?: number } = {},
): Promise<Replicated> {
  const databaseUrl = await databaseFor(servers, driver)
  const replica = async (): Promise<Replicated['replicas'][number]> => {
    const database = connect(driver, databaseUrl, `${name}-data`, max)
    const joins = await joining({ name, secret: SECRET, resources: [database.resource], create: true, ...options })
    onTestFinished(() => joins.close())
    const handle = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
      const [work, tx] = [(await json(request)) as Work, joins.transaction(request)!]
      self.handled += 1
      const rows = work.sql === undefined ? [] : await database.query(work.sql)
      await self.also?.(database, tx)
      if (work.call !== undefined) await call(tx, work.call, work.call.work, work.call.options)
      response.writeHead(work.status ?? 200).end(JSON.stringify(rows))
    }
    const url = await serve(joins.node((...given) => handle(...given).catch(() => given[1].writeHead(409).end())))
    return { joins, database, url }
  }
  const replicas = [await replica(), await replica()]
  let turn = 0
  const url = await serve(async (from, to) => {
    const [path, body] = [from.url!, await buffer(from)]
    const forward: Forward = () => relay(new URL(path, replicas[turn++ % 2]!.url), from, body)
    self.requests.push(path.replace(/\?.*/, ''))
    const answer = await (self.proxy?.(path, forward) ?? forward()).catch(() => undefined)
    if (answer === undefined) to.destroy()
    else to.writeHead(answer.status, Object.fromEntries(answer.headers)).end(await answer.text())
  })
  const database = connect(driver, databaseUrl, `${name}-look`)
  const prepared = async () => (await database.resource.inDoubt.list()).map(({ branch }) => branch)
  const listed = service(name, { url: `${url}concordat` })
  const self: Replicated = { url, listed, database, replicas, requests: [], handled: 0, prepared }
  return self
}

function relay(url: URL, { method, headers }: IncomingMessage, body: Buffer): Promise<Response> {
  return new Promise((resolve, reject) => {
    const onward = request(url, { method, headers }, async (answer) => {
      const init = { status: answer.statusCode!, headers: answer.headers as Record<string, string> }
      resolve(new Response(await buffer(answer), init))
    })
    onward.on('error', reject).end(body)
  })
}

export async function databaseFor(servers: Servers, driver: Driver): Promise<string> {
  return servers.database(driver, await (isPostgres(driver) ? servers.preparing() : servers.deciding(driver)))
}

export interface Caller {
  readonly concordat: Concordat
  readonly orders: Database
}

/** @returns makes a replica of a caller whose deciding database, if it is a PostgreSQL, can't prepare */
export async function callerOf(servers: Servers, driver: Driver, services: readonly Pick<Replicated, 'listed'>[]) {
  const url = await servers.database(driver, await servers.deciding(driver))
  return (options: Partial<DecidingDatabaseOptions> = {}, max = 4): Caller => {
    const orders = connect(driver, url, 'orders', max)
    const concordat = new Concordat({
      decideIn: orders.resource,
      resources: services.map(({ listed }) => listed),
      secret: SECRET,
      create: true,
      closeTimeoutMs: 100,
      logger: { ...silentLogger },
      ...options,
    })
    onTestFinished(() => concordat.close())
    return { concordat, orders }
  }
}

/** For `Replicated.proxy`: requests to the endpoint fail. */
export function without(endpoint: string): NonNullable<Replicated['proxy']> {
  return (path, forward) => (path.includes(endpoint) ? Promise.reject(new Error('down')) : forward())
}
