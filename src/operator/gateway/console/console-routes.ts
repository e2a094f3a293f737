import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { type Txid, toError } from '../../../base/index.ts'
import { packageFile } from '../../../base/package-files.ts'
import { askLeader, CoordinatorUnreachableError } from '../../../coordinator/admin-api/index.ts'
import { type GatewayResponse, InvalidRequestError, json } from '../http/response.ts'
import type { GatewayRequest, GatewayRoute } from '../http/route.ts'
import { txidSchema } from '../transactions/schemas.ts'
import { type FleetObservation, FleetObserver, type FleetObserverParts } from './fleet-observer.ts'
import {
  byHandPage,
  type Frame,
  fleetPage,
  inDoubtPage,
  nowPage,
  type Page,
  pageFrameOf,
  transactionPage,
} from './model/pages.ts'
import { operatorRoutes } from './operator-routes.ts'
import { renderPage } from './render.tsx'

/** How long a page about one transaction waits for the leader, and the leader for the databases. */
const SETTLE_MS_MAX = 5_000
const INSPECT_MS_MAX = 1_500
/** The maximum number of overrides on the page that lists them. */
const LISTED_MAX = 200

const TYPES = {
  'console.js': 'text/javascript; charset=utf-8',
  'sign-in.js': 'text/javascript; charset=utf-8',
  'console.css': 'text/css; charset=utf-8',
  'icon.svg': 'image/svg+xml',
} as const

/** The pages for operators. A page polls its own URL for JSON to stay current. */
export function consoleRoutes(parts: FleetObserverParts): readonly GatewayRoute[] {
  const observer = new FleetObserver(parts)
  const page = (
    path: string,
    home: string,
    make: (seen: FleetObservation, frame: Frame, request: GatewayRequest) => Page | Promise<Page>,
  ): GatewayRoute => ({
    method: 'GET',
    path,
    action: 'in-doubt',
    handle: async (request) => {
      const seen = await observer.observe()
      const made = await make(seen, pageFrameOf(seen, request.caller), request)
      return answerWith(made, home, parts.clock.wallMs(), request)
    },
  })
  const options = { ...parts.ask, timeoutMs: SETTLE_MS_MAX }
  const transaction = page('/transactions/{txid}', '../', async (seen, frame, { parameters }) => {
    const txid = txidIn(parameters.txid ?? '')
    const question = { method: 'settle', txid, cluster: undefined, waitMs: INSPECT_MS_MAX } as const
    const answer = await askLeader(answering(seen.coordinators), question, options).catch(explain)
    return transactionPage(txid, answer, seen, frame)
  })
  return [
    page('/', './', nowPage),
    page('/in-doubt', './', inDoubtPage),
    page('/fleet', './', fleetPage),
    page('/by-hand', './', async ({ coordinators }, frame) => {
      const question = { method: 'settle.list', limit: LISTED_MAX } as const
      return byHandPage(await askLeader(answering(coordinators), question, options).catch(explain), frame)
    }),
    {
      method: 'GET',
      path: '/transactions',
      action: 'in-doubt',
      handle: ({ query }) => findTransaction(query.get('txid') ?? ''),
    },
    transaction,
    ...operatorRoutes({
      addresses: async () => answering((await observer.observe()).coordinators),
      ask: parts.ask,
      hasRoles: () => parts.access.rules !== undefined,
    }),
    ...assetRoutes(),
  ]
}

function answering(coordinators: FleetObservation['coordinators']): readonly string[] {
  return coordinators.flatMap(({ address, status }) => (status === undefined ? [] : [address]))
}

/** The error's own advice is for the command line. */
function explain(thrown: unknown): Error {
  if (!(thrown instanceof CoordinatorUnreachableError)) return toError(thrown)
  return new Error('Only a leader can tell all of this, and none answers. The page Fleet shows why.')
}

/** HTML for navigation, JSON for the page's own script. */
function answerWith(page: Page, home: string, nowMs: number, { headers }: GatewayRequest): GatewayResponse {
  const shared = { vary: 'accept' }
  if (headers.accept !== 'application/json')
    return { status: 200, type: 'text/html; charset=utf-8', body: renderPage(page, home, nowMs), headers: shared }
  const etag = `"${createHash('sha256').update(JSON.stringify(page)).digest('base64url').slice(0, 16)}"`
  if (headers['if-none-match'] === etag)
    return { status: 304, type: 'application/json', body: '', headers: { ...shared, etag } }
  return json(200, page, { ...shared, etag })
}

/** Operators find a gid in their database, and a txid in a log. */
function findTransaction(text: string): GatewayResponse {
  const txid = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/.exec(text.toLowerCase())?.[0] ?? text.trim()
  return { status: 303, type: 'text/plain', body: '', headers: { location: `transactions/${txidIn(txid)}` } }
}

/** @throws InvalidRequestError */
function txidIn(text: string): Txid {
  const { data } = txidSchema.safeParse(text)
  if (data !== undefined) return data
  throw new InvalidRequestError(`the text ${JSON.stringify(text.slice(0, 100))} is neither a txid nor a gid (cdt_…)`)
}

/** The console's files, from the build. Nothing is loaded from elsewhere. */
export function assetRoutes(): readonly GatewayRoute[] {
  return Object.entries(TYPES).map(([name, type]) => {
    const body = readFileSync(packageFile(`bin/gateway/${name}`))
    const packed = gzipSync(body)
    const etag = `"${createHash('sha256').update(body).digest('base64url').slice(0, 16)}"`
    // Browsers revalidate each time, and get a 304 until the release changes.
    const shared = { etag, 'cache-control': 'no-cache', vary: 'accept-encoding' }
    const handle = ({ headers }: GatewayRequest): GatewayResponse => {
      if (headers['if-none-match'] === etag) return { status: 304, type, body: '', headers: shared }
      if (!String(headers['accept-encoding']).includes('gzip')) return { status: 200, type, body, headers: shared }
      return { status: 200, type, body: packed, headers: { ...shared, 'content-encoding': 'gzip' } }
    }
    return { method: 'GET', path: `/assets/${name}`, action: undefined, handle }
  })
}
