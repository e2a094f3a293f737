import { createHash, randomBytes } from 'node:crypto'
import { ConfigError, type Logger, listSome, systemClock } from '../../base/index.ts'
import { Authorizer } from '../../coordinator/access/index.ts'
import type { AskOptions } from '../../coordinator/admin-api/index.ts'
import { ROLES } from '../../coordinator/config/index.ts'
import { isMongodbUrl } from '../direct-databases/index.ts'
import { consoleRoutes } from './console/console-routes.ts'
import { operatorRoutes } from './console/operator-routes.ts'
import { renderRefusal, renderSignIn } from './console/render.tsx'
import { ApplicationDatabases } from './console/sources/application-databases.ts'
import { FleetObserver } from './console/sources/fleet-observer.ts'
import { DecidingSource, type DecidingSourceOptions, fleetSource } from './console/transaction-sources.ts'
import { HttpAccessControl } from './http/access-control.ts'
import { HttpServer } from './http/http-server.ts'
import { signInRoutes } from './http/sign-in-routes.ts'
import { SignInStore } from './http/sign-in-store.ts'

export interface ConsoleOptions extends DecidingSourceOptions {
  /** Without coordinators, transactions are read from the deciding database. */
  readonly fleet: { readonly addresses: readonly string[]; readonly ask: Omit<AskOptions, 'timeoutMs'> } | undefined
  /** 0 for any free port. */
  readonly port: number
  /** The name under which changes are recorded. */
  readonly name: string
  readonly role: 'operator' | 'viewer'
  readonly logger: Logger
}

export interface RunningConsole {
  /** Signs a browser in, for as long as the console runs. */
  readonly link: string
  close(): Promise<void>
}

const HOST = '127.0.0.1'
const COPY_HISTORY_MS = 1_000

/**
 * Serves the console by itself, on loopback. Other users and programs of the machine can reach that too, so it admits
 * only a browser that has opened its link.
 *
 * @throws ConfigError when the port can't be used; DriverMissingError
 */
export async function serveConsole(options: ConsoleOptions): Promise<RunningConsole> {
  const { urls, fleet, name, role, logger } = options
  const clock = systemClock
  const code = randomBytes(16).toString('base64url')
  const tokens = [{ name, role, sha256: createHash('sha256').update(code).digest('hex') }]
  // A role that has no list would be granted to every caller.
  const access = new Authorizer({ access: { ...Object.fromEntries(ROLES.map((each) => [each, []])), tokens } })
  // Browsers send a cookie to every port of its host, but only for its path, which other servers can't guess: each
  // guess takes a request from the browser. With a longer one, the demo's link would not fit in 80 columns.
  const home = `/~${randomBytes(6).toString('base64url')}/`
  const signIns = new SignInStore(clock, 'concordat-console', home)
  signIns.admit(code, access.callerOf({ address: HOST }, code))

  const databases = await ApplicationDatabases.open(
    urls.filter(({ url, service }) => service === undefined && !isMongodbUrl(url)),
    clock,
  )
  const deciding = new DecidingSource(databases, options, clock)
  if (fleet === undefined) await deciding.open()
  const { addresses = [], ask = {} } = fleet ?? {}
  const members = addresses.map((address) => ({ address }))
  const observer =
    fleet && new FleetObserver({ members, hasApprovals: () => true, copyMs: COPY_HISTORY_MS, ask, clock })
  const server = new HttpServer({
    accessControl: new HttpAccessControl(access, signIns, [], false),
    // Any such prefix, so that a page of an earlier run is asked to sign in again.
    prefix: /^\/~[\w-]+(?=\/)/,
    routes: [
      ...signInRoutes(signIns, false, renderSignIn()),
      ...consoleRoutes({
        subject: () =>
          observer === undefined ? listSome(urls.map((each) => each.name)) : (observer.cluster ?? 'fleet'),
        transactions: observer === undefined ? deciding : fleetSource(observer),
        databases,
        signIns,
        clock,
      }),
      // The leader checks an override against the command's own certificate or token.
      ...(observer === undefined
        ? []
        : operatorRoutes({ addresses: () => observer.answering(), ask, hasRoles: () => false })),
    ],
    renderRefusal: (status, message, home) => renderRefusal(status, message, home, 'command'),
    tls: undefined,
    logger,
    answered: undefined,
  })
  const close = async (): Promise<void> => {
    observer?.close()
    await Promise.all([server.close(), deciding.close(), databases.close()])
  }
  const port = await server.listen({ host: HOST, port: options.port }).catch(async (cause: NodeJS.ErrnoException) => {
    await close()
    const why = cause.code === 'EADDRINUSE' ? 'another program listens there' : cause.message
    throw new ConfigError(`--port: ${HOST}:${options.port} can't be used: ${why}`, { cause })
  })
  return { link: `http://${HOST}:${port}${home}sign-in#${code}`, close }
}
