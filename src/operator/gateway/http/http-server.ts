import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo, Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { type Logger, parseJson, readAtMost, toError } from '../../../base/index.ts'
import {
  ConnectionLimit,
  type Endpoint,
  type RemoteParty,
  TlsMaterial,
  type TlsOptions,
} from '../../../protocol/wire/index.ts'
import type { HttpAccessControl } from './access-control.ts'
import { type GatewayResponse, InvalidRequestError, problemResponse } from './response.ts'
import { findRoute, type GatewayRoute } from './route.ts'

/** The maximum size of a request body, in bytes. */
export const GATEWAY_BODY_BYTES_MAX = 64 * 1024
/** How long a request may take to arrive. */
const ARRIVAL_MS_MAX = 10_000
const TIMEOUTS = {
  requestTimeout: ARRIVAL_MS_MAX,
  headersTimeout: ARRIVAL_MS_MAX,
  handshakeTimeout: ARRIVAL_MS_MAX,
  connectionsCheckingInterval: ARRIVAL_MS_MAX,
}
const CONNECTIONS_MAX = 2_000
/** How often to check for changed certificate files. */
const RELOAD_MS = 10_000

/** The pages load nothing from other origins, and other origins cannot embed them. */
const SECURITY_HEADERS = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'cross-origin-resource-policy': 'same-origin',
}

export interface HttpServerParts {
  readonly accessControl: HttpAccessControl
  readonly routes: readonly GatewayRoute[]
  /** Matches a beginning of a path that is ignored. */
  readonly prefix?: RegExp
  /** Renders a refusal as HTML. @param home the relative URL from the refused path to the console's home page */
  readonly renderRefusal: (status: number, message: string, home: string) => string
  readonly tls: TlsOptions | undefined
  readonly logger: Logger
  /** @param route its pattern, because a path may contain a txid */
  readonly answered: ((route: string, status: number, durationMs: number) => void) | undefined
}

/** HTTP or HTTPS on one port: enforces request limits, authorizes the caller, and calls the route. */
export class HttpServer {
  readonly #parts: HttpServerParts
  readonly #server: Server
  readonly #connections: ConnectionLimit
  /**
   * The abort controllers of requests in flight. `AbortSignal.any` with one server-wide signal would make
   * that signal track each request until it is collected.
   */
  readonly #inFlight = new Set<AbortController>()
  #reload: NodeJS.Timeout | undefined

  constructor(parts: HttpServerParts) {
    this.#parts = parts
    this.#server = this.#create((request, response) => void this.#serve(request, response))
    this.#connections = new ConnectionLimit(this.#server, CONNECTIONS_MAX)
  }

  /** @returns the port @throws Error when the address can't be used */
  async listen(endpoint: Endpoint): Promise<number> {
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject)
      this.#server.listen(endpoint, resolve)
    })
    return (this.#server.address() as AddressInfo).port
  }

  /** Stops accepting requests, and resolves when those in flight are answered. */
  async close(): Promise<void> {
    clearInterval(this.#reload)
    for (const each of this.#inFlight) each.abort()
    const closed = new Promise((resolve) => this.#server.close(resolve))
    this.#server.closeIdleConnections()
    await closed
  }

  #create(serve: (request: IncomingMessage, response: ServerResponse) => void): Server {
    const { tls } = this.#parts
    if (tls === undefined) return createServer(TIMEOUTS, serve)
    const material = TlsMaterial.of(tls)
    let { current } = material
    // Callers without a certificate may have a token, so the certificate is optional and checked for each request.
    const options = { requestCert: tls.ca !== undefined, rejectUnauthorized: false }
    const server = createTlsServer({ ...current, ...options, ...TIMEOUTS }, serve)
    this.#reload = setInterval(() => {
      if (material.current === current) return
      current = material.current
      server.setSecureContext(current)
    }, RELOAD_MS)
    return server
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { routes, prefix, answered } = this.#parts
    if (prefix !== undefined) request.url = request.url?.replace(prefix, '')
    const begunMs = answered === undefined ? 0 : performance.now()
    const made = await this.#answer(request, response).catch((thrown: unknown) => {
      if (thrown instanceof InvalidRequestError) return thrown.answer
      this.#parts.logger.error({ err: toError(thrown) }, 'the gateway could not answer a request')
      return problemResponse(
        500,
        'INTERNAL',
        'the gateway failed; its log says why. What was asked for may still take effect',
      )
    })
    const answer = this.#asPageForBrowser(made, request)
    answered?.(patternOf(routes, request), answer.status, performance.now() - begunMs)
    if (response.destroyed) return
    const length = Buffer.byteLength(answer.body)
    response.writeHead(answer.status, {
      ...SECURITY_HEADERS,
      'content-type': answer.type,
      'content-length': length,
      'cache-control': 'no-store',
      // A keep-alive connection would delay the server's shutdown.
      ...(!this.#server.listening && { connection: 'close' }),
      ...answer.headers,
    })
    response.end(request.method === 'HEAD' ? undefined : answer.body)
  }

  /** Browsers get a refusal as an HTML page. Some HTTP libraries accept HTML too, so the API stays JSON. */
  #asPageForBrowser(answer: GatewayResponse, { method, url = '/', headers }: IncomingMessage): GatewayResponse {
    const isPage = method === 'GET' && headers.accept?.startsWith('text/html') === true && !url.startsWith('/v1/')
    if (answer.status < 400 || !isPage) return answer
    const home = `./${'../'.repeat(Math.max(0, url.split('?')[0]!.split('/').length - 2))}`
    const body = this.#parts.renderRefusal(answer.status, JSON.parse(String(answer.body)).message, home)
    return { ...answer, type: 'text/html; charset=utf-8', body }
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<GatewayResponse> {
    const { accessControl, routes } = this.#parts
    const { method = '', url = '/', headers } = request
    const crossSite = accessControl.refuseCrossSite(method, headers)
    if (crossSite !== undefined) return crossSite
    const [path = '', query = ''] = url.split('?', 2)
    const found = findRoute(routes, method, path)
    if ('allowed' in found) return notFound(path, found.allowed)
    const remote = remoteOf(request.socket)
    const caller = accessControl.callerOf(remote, method, headers)
    const refusal = accessControl.refuse(caller, found.route.action, headers)
    if (refusal !== undefined) return refusal
    const body = method === 'POST' ? await readJson(request) : {}
    const { route, parameters } = found
    const cancellation = new AbortController()
    response.once('close', () => cancellation.abort())
    if (!this.#server.listening) cancellation.abort()
    this.#inFlight.add(cancellation)
    const release = this.#connections.hold(request.socket)
    // A GET is safe to retry, so its connection may be evicted. Otherwise a viewer could exhaust the connection limit
    // with long polls.
    if (method !== 'POST') release()
    try {
      return await route.handle({
        caller,
        parameters,
        query: new URLSearchParams(query),
        headers,
        body,
        signal: cancellation.signal,
      })
    } finally {
      this.#inFlight.delete(cancellation)
      if (method === 'POST') release()
    }
  }
}

function patternOf(routes: readonly GatewayRoute[], { method = '', url = '' }: IncomingMessage): string {
  const found = findRoute(routes, method, url.split('?')[0]!)
  return 'route' in found ? found.route.path : 'other'
}

function notFound(path: string, allowed: readonly string[]): GatewayResponse {
  const shown = JSON.stringify(path.slice(0, 200))
  if (allowed.length === 0)
    return problemResponse(404, 'HTTP_NOT_FOUND', `there is nothing at ${shown}; /v1/openapi.json lists what there is`)
  const allow = allowed.join(', ')
  return problemResponse(405, 'HTTP_NOT_FOUND', `${shown} takes ${allow} only`, { allow })
}

/** The peer, with its certificate if our certificate authority signed it. */
function remoteOf(socket: Socket): RemoteParty {
  const address = `${socket.remoteAddress}:${socket.remotePort}`
  const certificate = socket instanceof TLSSocket && socket.authorized ? socket.getPeerX509Certificate() : undefined
  return { address, ...(certificate !== undefined && { certificate }) }
}

/**
 * Requires JSON: browsers send it cross-site only after a CORS preflight, which this gateway never approves. @throws
 * InvalidRequestError
 */
async function readJson(request: IncomingMessage): Promise<unknown> {
  const body = await readAtMost(request, GATEWAY_BODY_BYTES_MAX).catch(() => {
    throw new InvalidRequestError('the body is incomplete')
  })
  if (body === undefined)
    throw new InvalidRequestError(`a body has at most ${GATEWAY_BODY_BYTES_MAX} bytes`, 413, { connection: 'close' })
  if (body.length === 0) return {}
  if (!/^application\/json\s*(;|$)/i.test(request.headers['content-type'] ?? ''))
    throw new InvalidRequestError('send JSON, with the header "content-type: application/json"', 415)
  try {
    return parseJson(body.toString('utf8'))
  } catch (error) {
    throw new InvalidRequestError(`the body is not valid JSON: ${toError(error).message}`)
  }
}
