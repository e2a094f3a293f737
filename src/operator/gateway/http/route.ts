import type { IncomingHttpHeaders } from 'node:http'
import type { Caller } from '../../../coordinator/access/index.ts'
import type { GatewayResponse } from './response.ts'

/** An authorized request. */
export interface GatewayRequest {
  readonly caller: Caller
  /** The parts of the path that the route's pattern names. */
  readonly parameters: Readonly<Record<string, string>>
  readonly query: URLSearchParams
  readonly headers: IncomingHttpHeaders
  /** The parsed JSON; an empty object if none was sent. */
  readonly body: unknown
  /** Aborted when the caller disconnects or the gateway closes: a long poll should then respond at once. */
  readonly signal: AbortSignal
}

export interface GatewayRoute {
  readonly method: 'GET' | 'POST'
  /** `/v1/transactions/{txid}`, as OpenAPI writes it. */
  readonly path: string
  /** The action that the caller needs permission for, as in the wire protocol; undefined for a public route. */
  readonly action: string | undefined
  handle(request: GatewayRequest): Promise<GatewayResponse> | GatewayResponse
}

export interface FoundRoute {
  readonly route: GatewayRoute
  readonly parameters: GatewayRequest['parameters']
}

/** Finds the route of a request. If none matches, returns the methods that its path allows. */
export function findRoute(
  routes: readonly GatewayRoute[],
  method: string,
  path: string,
): FoundRoute | { readonly allowed: readonly string[] } {
  const allowed: string[] = []
  for (const route of routes) {
    const parameters = match(route.path, path)
    if (parameters === undefined) continue
    if (route.method === method || (method === 'HEAD' && route.method === 'GET')) return { route, parameters }
    allowed.push(route.method)
  }
  return { allowed }
}

function match(pattern: string, path: string): Record<string, string> | undefined {
  const wanted = pattern.split('/')
  const given = path.split('/')
  if (wanted.length !== given.length) return undefined
  const parameters: Record<string, string> = {}
  for (const [at, part] of wanted.entries()) {
    const name = /^\{(\w+)\}$/.exec(part)?.[1]
    if (name !== undefined) parameters[name] = given[at]!
    else if (part !== given[at]) return undefined
  }
  return parameters
}
