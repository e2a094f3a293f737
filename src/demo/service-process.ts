import { createServer, type IncomingMessage, type RequestListener, type ServerResponse } from 'node:http'

/** What a service of the demo offers to applications, the audit and the coordinators. */
interface ServiceRoutes {
  readonly port: number
  /** Does the work of a booking, in the transaction of the call's ticket. */
  book(ticket: string, booking: string, query: URLSearchParams): Promise<void>
  /** Branches that voted and have no decision yet, for the audit. */
  inDoubt(): Promise<readonly string[]>
  /** Answers the coordinators' requests, if they call the service. */
  readonly questions?: RequestListener
}

/** One instance of a service. */
interface Instance {
  readonly failed: Promise<Error>
  close(): Promise<void>
}

/**
 * Exits when the demo's main process does. Call it first: loading takes a moment, and the main process may already have
 * exited.
 */
export function exitWithParent(): void {
  process.on('disconnect', () => process.exit(1))
  if (process.connected !== true) process.exit(1)
  process.on('SIGINT', () => {})
}

/** Listens until the demo's main process ends this one. */
export function serve(instance: Instance, routes: ServiceRoutes): void {
  const server = createServer((request, response) => {
    if (request.url?.startsWith('/concordat/')) return void routes.questions?.(request, response)
    answer(routes, request, response).catch((error: Error) => response.writeHead(409).end(reasonOf(error)))
  })
  server.listen(routes.port, '127.0.0.1')
  // Without its journal the service cannot vote, so the process reports this and ends.
  instance.failed.then((error) => {
    console.error(error)
    process.exit(1)
  })
  process.on('SIGTERM', async () => {
    server.close()
    await instance.close()
    process.exit(0)
  })
}

async function answer(routes: ServiceRoutes, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { pathname, searchParams } = new URL(request.url ?? '/', 'http://localhost')
  const booking = /^\/bookings\/([\w-]+)$/.exec(pathname)?.[1]
  if (request.method === 'PUT' && booking !== undefined) {
    await routes.book(String(request.headers['concordat-tx'] ?? ''), booking, searchParams)
    response.end('set aside')
  } else if (pathname === '/in-doubt') {
    response.end(JSON.stringify(await routes.inDoubt()))
  } else {
    response.writeHead(404).end()
  }
}

/** The report counts equal reasons together, so this omits the driver's details. */
function reasonOf({ code, message }: Error & { readonly code?: unknown }): string {
  return code === 'RESOURCE_UNAVAILABLE' ? 'its database could not be reached' : message
}
