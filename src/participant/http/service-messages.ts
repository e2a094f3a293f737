import type { IncomingHttpHeaders } from 'node:http'
import type * as z from 'zod'
import { isLoopback, parseJson } from '../../base/index.ts'
import { SERVICE_PATHS, type ServiceOperation } from '../../protocol/http/index.ts'

/** A request, independent of the framework. */
export interface ServiceRequest {
  readonly method: string
  /** With or without scheme, host and mount path. */
  readonly url: string
  readonly body: Uint8Array
  /** @param name in lower case */
  readonly header: (name: string) => string | undefined
  /** The IP address at the other end of the connection, if the framework reveals it. */
  readonly peer?: string | undefined
}

/** Whether a request began on this machine. A local proxy that forwards a request says so in a header. */
export function isLocal({ peer = '', header }: ServiceRequest): boolean {
  const isForwarded = ['forwarded', 'x-forwarded-for', 'x-real-ip'].some((name) => header(name) !== undefined)
  return isLoopback(peer.replace(/^::ffff:/, '')) && !isForwarded
}

const TARGET = /\/v1\/[a-z-]+(\?.*)?$/

/** The signed part of a URL: from `/v1` on, with the query. Undefined for other paths. */
export function signedTargetOf(url: string): string | undefined {
  return TARGET.exec(url)?.[0]
}

export function operationOf(method: string, target: string): ServiceOperation | undefined {
  const [path] = target.split('?')
  const found = (Object.keys(SERVICE_PATHS) as ServiceOperation[]).find((key) => SERVICE_PATHS[key] === path)
  return found !== undefined && method === (found === 'inDoubt' ? 'GET' : 'POST') ? found : undefined
}

/** Reads a header of a Node.js request. A repeated header is joined with commas, which is then refused as malformed. */
export function headerOf(headers: IncomingHttpHeaders, name: string): string | undefined {
  const value = headers[name]
  return Array.isArray(value) ? value.join(', ') : value
}

export interface ServiceResponse {
  readonly status: number
  readonly body: object
}

/** The headers of every answer. `no-store`, because a proxy must not reuse it for another request. */
export const ANSWER_HEADERS = { 'content-type': 'application/json', 'cache-control': 'no-store' } as const

export function okResponse(body: object): ServiceResponse {
  return { status: 200, body }
}

/** An error: nothing was done, or not yet. */
export function errorResponse(status: number, code: string, message: string): ServiceResponse {
  return { status, body: { code, message } }
}

export function unknownPath({ method, url }: ServiceRequest): ServiceResponse {
  return errorResponse(404, 'SERVICE_PATH_UNKNOWN', `unknown path: ${method} ${url.slice(0, 200)}`)
}

/** Calls `work` with the request's body, unless that is invalid. */
export async function withBody<Body>(
  schema: z.ZodType<Body>,
  { body }: ServiceRequest,
  work: (body: Body) => ServiceResponse | Promise<ServiceResponse>,
): Promise<ServiceResponse> {
  const parsed = schema.safeParse(jsonOf(body))
  if (parsed.success) return work(parsed.data)
  const [issue] = parsed.error.issues
  return errorResponse(400, 'SERVICE_BAD_REQUEST', `${issue?.path.join('.') || 'the body'}: ${issue?.message}`)
}

function jsonOf(body: Uint8Array): unknown {
  try {
    return parseJson(Buffer.from(body).toString('utf8'))
  } catch {
    return undefined
  }
}
