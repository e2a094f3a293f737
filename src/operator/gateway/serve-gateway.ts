import { type Logger, systemClock } from '../../base/index.ts'
import { RemoteCoordinators, RunningReporter, TxidSource } from '../../client/index.ts'
import { type Authorizer, tlsOptionsOf } from '../../coordinator/access/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { parseEndpoint, tcpNetwork } from '../../protocol/wire/index.ts'
import { consoleRoutes } from './console/console-routes.ts'
import { operatorRoutes } from './console/operator-routes.ts'
import { renderRefusal, renderSignIn } from './console/render.tsx'
import { ApplicationDatabases } from './console/sources/application-databases.ts'
import { FleetObserver } from './console/sources/fleet-observer.ts'
import { fleetSource } from './console/transaction-sources.ts'
import { HttpAccessControl } from './http/access-control.ts'
import { HttpServer, type HttpServerParts } from './http/http-server.ts'
import { json } from './http/response.ts'
import type { GatewayRoute } from './http/route.ts'
import { signInRoutes } from './http/sign-in-routes.ts'
import { SignInStore } from './http/sign-in-store.ts'
import { OpenTransactions } from './transactions/open-transactions.ts'
import { gatewayOpenApi } from './transactions/openapi.ts'
import { TransactionRoutes } from './transactions/transaction-routes.ts'

/** If the leader crashes, the charts lack at most this much of its history. */
const COPY_HISTORY_MS = 5_000

/**
 * Runs the gateway: an HTTP server, and a client of the coordinators like any application.
 *
 * @returns a function that closes it, and resolves when all requests in flight are answered
 * @throws ConfigError, TlsFailedError; Error when the address can't be used
 */
export async function serveGateway(
  config: ServerConfig,
  access: Authorizer,
  logger: Logger,
  answered: HttpServerParts['answered'],
): Promise<() => Promise<void>> {
  const clock = systemClock
  const tls = tlsOptionsOf(config, logger)
  const addresses = config.members.map(({ address }) => parseEndpoint(address))
  const coordinators = new RemoteCoordinators({
    addresses,
    tls,
    name: `gateway of coordinator ${config.node}`,
    clusterId: config.cluster,
    network: tcpNetwork(tls),
    clock,
    random: Math.random,
    logger,
  })
  const open = new OpenTransactions(clock)
  const reporter = new RunningReporter({ coordinators, clock, running: open })
  const transactions = new TransactionRoutes({
    coordinators,
    txids: new TxidSource({ coordinators, clock, logger }),
    open,
    begun: () => reporter.start(),
    config,
    clock,
  })
  const names = [...(config.http?.names ?? []), ...addresses.map(({ host }) => host)]
  const signIns = new SignInStore(clock, `concordat-${config.cluster}-${config.node}`)
  const { cluster, node, members, resources, http } = config
  const hasApprovals = (): boolean => access.rules?.approvals === 'againstDecision'
  const fleet = new FleetObserver({ members, node, hasApprovals, copyMs: COPY_HISTORY_MS, ask: { tls }, clock })
  const shown = resources.filter(({ name }) => http?.databases.includes(name))
  const databases = await ApplicationDatabases.open(shown, clock)
  const server = new HttpServer({
    accessControl: new HttpAccessControl(access, signIns, names),
    routes: [
      ...transactions.routes,
      OPENAPI,
      ...signInRoutes(signIns, tls !== undefined, renderSignIn()),
      ...consoleRoutes({ subject: () => cluster, node, transactions: fleetSource(fleet), databases, signIns, clock }),
      ...operatorRoutes({
        addresses: () => fleet.answering(),
        ask: { tls },
        hasRoles: () => access.rules !== undefined,
      }),
    ],
    renderRefusal: (status, message, home) => renderRefusal(status, message, home, 'gateway'),
    tls,
    logger,
    answered,
  })
  // Connect before the first request: the coordinators must learn in time which transactions are running.
  coordinators.connect()
  await server.listen(parseEndpoint(config.http?.listen ?? ''))
  return async () => {
    fleet.close()
    await server.close()
    await Promise.all([coordinators.close(), databases.close()])
  }
}

/** Built once, because converting the schemas is slow. */
const openApi = json(200, gatewayOpenApi())
const OPENAPI: GatewayRoute = { method: 'GET', path: '/v1/openapi.json', action: undefined, handle: () => openApi }
