import { type Logger, systemClock } from '../../base/index.ts'
import { RemoteCoordinators, RunningReporter, TxidSource } from '../../client/index.ts'
import { type Authorizer, tlsOptionsOf } from '../../coordinator/access/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { parseEndpoint, tcpNetwork } from '../../protocol/wire/index.ts'
import { consoleRoutes } from './console/console-routes.ts'
import { renderRefusal } from './console/render.tsx'
import { Admission } from './http/access-control.ts'
import { HttpServer, type HttpServerParts } from './http/http-server.ts'
import { json } from './http/response.ts'
import type { Route } from './http/route.ts'
import { signInRoutes } from './http/sign-in-routes.ts'
import { SignIns } from './http/sign-in-store.ts'
import { OpenTransactions } from './transactions/open-transactions.ts'
import { gatewayOpenApi } from './transactions/openapi.ts'
import { TransactionRoutes } from './transactions/transaction-routes.ts'

/**
 * Runs the gateway: an HTTP server, and a client of the coordinators like any application.
 *
 * @returns closes it, and resolves when all requests under way are answered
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
  const signIns = new SignIns(clock, `concordat-${config.cluster}-${config.node}`)
  const server = new HttpServer({
    admission: new Admission(access, signIns, names),
    routes: [
      ...transactions.routes,
      OPENAPI,
      ...signInRoutes(signIns, tls !== undefined),
      ...consoleRoutes({ config, access, ask: { tls }, clock }),
    ],
    renderRefusal,
    tls,
    logger,
    answered,
  })
  // Before the first request, because the coordinators must hear in time which transactions run.
  coordinators.connect()
  await server.listen(parseEndpoint(config.http?.listen ?? ''))
  return async () => {
    await server.close()
    await coordinators.close()
  }
}

/** Made once: the schemas take a while. */
const openApi = json(200, gatewayOpenApi())
const OPENAPI: Route = { method: 'GET', path: '/v1/openapi.json', action: undefined, handle: () => openApi }
