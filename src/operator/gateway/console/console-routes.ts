import { type Clock, type Txid, truncate } from '../../../base/index.ts'
import { packageVersion } from '../../../base/package-files.ts'
import { type GatewayResponse, InvalidRequestError, json } from '../http/response.ts'
import type { GatewayRequest, GatewayRoute } from '../http/route.ts'
import type { SignInStore } from '../http/sign-in-store.ts'
import { txidSchema } from '../transactions/schemas.ts'
import { assetRoutes, etagOf } from './asset-routes.ts'
import { manualRoutes } from './manual-routes.ts'
import { isReason } from './model/causes.ts'
import { messagesView } from './model/messages.ts'
import { overviewView } from './model/overview.ts'
import type { Page, View } from './model/pages.ts'
import { SAGA_STATES, sagasView } from './model/sagas.ts'
import { renderPage } from './render.tsx'
import { readSaga, sagaActionRoutes, sagaFilterIn } from './saga-routes.ts'
import type { ApplicationDatabases } from './sources/application-databases.ts'
import type { TransactionSource } from './transaction-sources.ts'

export interface ConsoleParts {
  /** The name of the fleet, or of the databases. */
  readonly subject: () => string
  /** The coordinator that serves the console. */
  readonly node?: number
  readonly transactions: TransactionSource
  readonly databases: ApplicationDatabases
  readonly signIns: Pick<SignInStore, 'callerOf'>
  readonly clock: Clock
}

/** The pages for operators. A page polls its own URL for JSON to stay current. */
export function consoleRoutes(parts: ConsoleParts): readonly GatewayRoute[] {
  const { transactions, databases, clock } = parts
  const { fleet } = transactions
  const release = packageVersion()
  const page = (
    path: string,
    make: (request: GatewayRequest, mayOperate: boolean) => Promise<View> | GatewayResponse,
  ): GatewayRoute => ({
    method: 'GET',
    path,
    action: 'in-doubt',
    handle: async (request) => {
      const { caller, headers } = request
      const mayOperate = caller.roles.has('operator')
      const view = await make(request, mayOperate)
      if ('status' in view) return view
      const maySignOut = parts.signIns.callerOf(headers.cookie) !== undefined
      const frame = {
        subject: parts.subject(),
        release,
        hasFleet: fleet !== undefined,
        node: parts.node,
        caller: caller.name,
        mayOperate,
        maySignOut,
      }
      return answerWith({ frame, view }, path.includes('{') ? '../' : './', clock.wallMs(), request)
    },
  })
  return [
    page('/', async ({ query }, showsPayloads) => {
      const tables = await databases.find()
      return overviewView(transactions.summary(query.get('range')), tables, clock.wallMs(), showsPayloads)
    }),
    page('/transactions', ({ query }) => {
      const [txid, show, reason] = [query.get('txid'), query.get('show'), query.get('reason')]
      if (txid !== null) return redirect(`transactions/${txidIn(txid)}`)
      const filter = isReason(reason) ? { reason, participant: query.get('participant')?.slice(0, 200) } : undefined
      return transactions.list({ show: show === 'slow' || show === 'aborted' ? show : 'recent', filter })
    }),
    page('/transactions/{txid}', ({ parameters }, mayOperate) =>
      transactions.transaction(txidIn(parameters.txid ?? ''), mayOperate),
    ),
    page('/in-doubt', (_, mayOperate) => transactions.inDoubt(mayOperate)),
    page('/sagas', async ({ query }, showsPayloads) =>
      sagasView(await databases.find(), databases.names, sagaFilterIn(query), showsPayloads),
    ),
    page('/saga', ({ query }, mayOperate) => readSaga(databases, query, mayOperate)),
    page('/messages', async (_, showsPayloads) =>
      messagesView(await databases.find(), databases.names, { nowMs: clock.wallMs(), showsPayloads }),
    ),
    ...(fleet === undefined ? [] : [page('/fleet', fleet.nodes), page('/by-hand', fleet.overrides)]),
    {
      method: 'GET',
      path: '/search',
      action: 'in-doubt',
      handle: ({ query }) => search(query.get('q')?.trim() ?? '', databases),
    },
    ...sagaActionRoutes(databases),
    ...manualRoutes(),
    ...assetRoutes(),
  ]
}

/** HTML for navigation, JSON for the page's own script. */
function answerWith(page: Page, home: string, nowMs: number, { headers }: GatewayRequest): GatewayResponse {
  const shared = { vary: 'accept' }
  if (headers.accept !== 'application/json')
    return { status: 200, type: 'text/html; charset=utf-8', body: renderPage(page, home, nowMs), headers: shared }
  const answer = json(200, page)
  const etag = etagOf(answer.body)
  const isUnchanged = headers['if-none-match'] === etag
  return { ...answer, ...(isUnchanged && { status: 304, body: '' }), headers: { ...shared, etag } }
}

/** A saga's id may be a UUID like a txid, so sagas are tried first. */
async function search(text: string, databases: ApplicationDatabases): Promise<GatewayResponse> {
  const { journals } = await databases.find()
  const list = redirect(`sagas?${new URLSearchParams({ id: text })}`)
  const txid = findTxid(text)
  if (txid === undefined && journals.length > 0) return list
  const query = { states: SAGA_STATES, idPrefix: text, limit: 1 }
  const found = await Promise.all(journals.map((journal) => journal.list(query).get()))
  if (found.some((sagas) => !(sagas instanceof Error) && sagas[0]?.id === text)) return list
  return redirect(`transactions/${txidIn(text)}`)
}

function redirect(location: string): GatewayResponse {
  return { status: 303, type: 'text/plain', body: '', headers: { location } }
}

/** Operators find a gid in their database, and a txid in a log. */
function findTxid(text: string): Txid | undefined {
  return txidSchema.safeParse(/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/.exec(text.toLowerCase())?.[0]).data
}

/** @throws InvalidRequestError */
function txidIn(text: string): Txid {
  const txid = findTxid(text)
  if (txid !== undefined) return txid
  throw new InvalidRequestError(`${JSON.stringify(truncate(text, 100))} is neither a txid nor a gid (cdt_…)`)
}
