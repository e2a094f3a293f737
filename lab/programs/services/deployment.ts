import { once } from 'node:events'
import { createServer, type IncomingMessage, type RequestListener, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as Core from '../../../src/exports/concordat.ts'
import type { Joining } from '../../../src/exports/joining.ts'
import type { Outbox } from '../../../src/exports/messages.ts'
import type { Environment } from '../application.ts'
import { logger, SECRET, startCoordinator } from '../coordinator.ts'
import { MYSQL_USER } from '../inspector.ts'
import type { Framework } from '../matrix.ts'
import { SIDES, type Side } from '../program.ts'
import type { Untyped } from '../stacks/client.ts'
import { type Database, openDatabase } from '../stacks/database.ts'
import { listenAsEarlyVoter } from './early-voter.ts'
import { type Handler, LISTENERS, METADATA, TICKET } from './frameworks.ts'
import { type OwnService, serviceNameOf, startOwnService } from './participants.ts'
import { callsIn, enlistsIn, LEVELS, type ServiceRound, votesEarly } from './program.ts'

/** A caller, two replicas of a service for each level, and perhaps a coordinator. They share a process and its pools, but no async context. */
export interface Deployment {
  readonly concordat: Core.Concordat
  readonly currentTransaction: typeof Core.currentTransaction
  readonly databases: Readonly<Record<Side, Database>>
  readonly services: readonly Joining[]
  /** Only those that the round uses. */
  readonly ownServices: ReadonlyMap<Side | 'early-vote', OwnService>
  /** In `b`, if the round uses it. */
  readonly outbox: Outbox | undefined
  /** What the caller and the services have logged at the level `warn`, each after its txid or gid. */
  readonly warnings: readonly string[]
  /** @returns the URL at which a service runs `handler` */
  route(level: number, replica: number, framework: Framework, handler: Handler): string
  close(): Promise<void>
}

/** Enough for all programs that run at once, which would otherwise deadlock. */
const POOL_SIZE = 40
/** Each level's endpoints are below this path. */
const ENDPOINTS = '/concordat'

export async function deploy({ setup, programs }: ServiceRound, environment: Environment): Promise<Deployment> {
  const { entry, urls, patienceMs } = environment
  const load = (name: string): Promise<Untyped> => import(pathToFileURL(join(entry, `${name}.js`)).href)
  const kindOf = (side: Side): string => (setup.stacks[side].server === 'postgres' ? 'postgres' : 'mysql')
  const open = async (name: Side): Promise<Database> => {
    const wrap = (await load(kindOf(name)))[kindOf(name)]
    const url = kindOf(name) === 'mysql' ? urls[name].replace(/\/\/[^@]*@/, `//${MYSQL_USER}@`) : urls[name]
    return openDatabase(setup.stacks[name], url, POOL_SIZE, (pool) => wrap(pool, { name }), load, name)
  }
  const databases = { a: await open('a'), b: await open('b') }

  const enlists = programs.flatMap(({ body }) => enlistsIn(body))
  const ownSides = [...new Set(enlists.filter(({ fault }) => !votesEarly(fault)).map(({ side }) => side))]
  const earlyVoter = enlists.some(({ fault }) => votesEarly(fault)) ? await listenAsEarlyVoter() : undefined
  const fleet =
    setup.cell.mode === 'deciding'
      ? undefined
      : await startCoordinator(load, {
          resources: SIDES.map((name) => ({ name, kind: kindOf(name), url: urls[name] })),
          participants: [...ownSides.map(serviceNameOf), ...(earlyVoter === undefined ? [] : [earlyVoter.configured])],
          // Only the resolver ends a branch of this service that was left out.
          ...(earlyVoter !== undefined && { resolver: { scanMs: 300 } }),
        })

  const { Concordat, currentTransaction, service }: typeof Core = await load('concordat')
  const { joining } = await load('joining')
  const warnings: string[] = []
  const warn = ({ txid, gid }: Untyped, message: string): void => void warnings.push(`${txid ?? gid}: ${message}`)
  const shared = { logger: { ...logger, warn }, secret: SECRET }
  const inFleet = fleet && { coordinators: fleet.address, cluster: fleet.cluster, logger: shared.logger }
  const resources = SIDES.map((side) => databases[side].resource)
  const names = Array.from({ length: LEVELS }, (_, level) => `level-${level}`)
  const services: Joining[] = []
  for (const name of names.flatMap((each) => [each, each])) {
    const place = inFleet ?? { name, path: `${ENDPOINTS}/${name}`, create: true }
    services.push(await joining({ ...shared, ...place, resources, timeoutMaxMs: patienceMs, closeTimeoutMs: 1 }))
  }
  const used = programs.flatMap(({ body }) => callsIn(body)).map(({ framework }) => framework)
  const { route, server, origin } = await serve(services, new Set(used))
  const endpoints = names.map((name) => service(name, { url: `${origin}${ENDPOINTS}/${name}` }))
  const decider = fleet
    ? { coordinators: fleet.address }
    : { decideIn: databases[setup.decideIn].resource, resources: [...resources, ...endpoints], create: true }
  const concordat = new Concordat({ ...shared, ...decider, timeoutMs: patienceMs })
  const ownServices = new Map<Side | 'early-vote', OwnService>()
  for (const side of ownSides)
    ownServices.set(side, await startOwnService(side, { setup, url: urls[side], load, options: inFleet! }))
  if (earlyVoter !== undefined) {
    const sql = { query: async (text: string) => databases.b.original.sql(text) }
    ownServices.set('early-vote', await earlyVoter.start(sql, { load, options: inFleet! }))
  }
  const outbox: Outbox | undefined = programs.some(({ hazards }) => hazards.includes('nested-send'))
    ? (await load('messages')).outbox(concordat, {
        database: databases.b.resource,
        name: 'services',
        create: true,
        logger,
      })
    : undefined
  // This creates its tables.
  await outbox?.list()

  const close = async (): Promise<void> => {
    await outbox?.close()
    await Promise.all([concordat, ...services, ...ownServices.values()].map((each) => each.close()))
    server.close().closeAllConnections()
    await fleet?.stop()
    await Promise.all(SIDES.map((side) => databases[side].close()))
  }
  return {
    concordat,
    currentTransaction,
    databases,
    services,
    ownServices,
    outbox,
    warnings,
    route,
    close,
  }
}

/** One HTTP server for all services. It is also the layer outside their middleware. */
async function serve(services: readonly Joining[], frameworks: ReadonlySet<Framework>) {
  const routes: { readonly handler: Handler; readonly listener: RequestListener }[] = []
  const routeAt = (url = ''): (typeof routes)[number] => routes[Number(url.split('/').at(-1))]!
  const listeners = new Map<string, RequestListener>()
  for (const [index, joins] of services.entries()) {
    for (const framework of frameworks)
      listeners.set(`${index} ${framework}`, await LISTENERS[framework](joins, (url) => routeAt(url).handler))
  }
  let turn = 0
  const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    // The replicas of a level take turns at its endpoints.
    const level = request.url!.match(`^${ENDPOINTS}/level-(\\d)`)?.[1]
    if (level !== undefined) return void services[2 * Number(level) + (turn++ % 2)]!.node()(request, response)
    const { handler, listener } = routeAt(request.url)
    if (handler.variant === 'access-log') request.once('end', handler.write)
    if (handler.variant === 'late-copy') handler.keepCopy(request.headers[TICKET] ?? request.headers[METADATA.ticket])
    if (handler.variant === 'hand-made') dropRawHeaders(request)
    if (handler.variant === 'overridden') overrideStatus(response)
    if (handler.variant === 'unjoined') void handler.write().then(() => response.end())
    else listener(request, response)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const route: Deployment['route'] = (level, replica, framework, handler) => {
    routes.push({ handler, listener: listeners.get(`${2 * level + replica} ${framework}`)! })
    return `${origin}/${routes.length - 1}`
  }
  return { route, server, origin }
}

function dropRawHeaders(request: IncomingMessage): void {
  // Node.js derives `headers` from them at the first access.
  void request.headers
  Reflect.deleteProperty(request, 'rawHeaders')
}

function overrideStatus(response: ServerResponse): void {
  const { writeHead } = response
  response.writeHead = (_status: number, ...rest: unknown[]) => Reflect.apply(writeHead, response, [500, ...rest])
}
