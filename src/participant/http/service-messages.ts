import type { IncomingHttpHeaders } from 'node:http'
import { SERVICE_PATHS, type ServiceOperation } from '../../protocol/http/index.ts'

/** A request, independent of the framework. */
export interface ServiceRequest {
  readonly method: string
  /** With or without scheme, host and mount path. */
  readonly url: string
  readonly body: Uint8Array
  /** @param name in lower case */
  readonly header: (name: string) => string | undefined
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

/** A header of Node's. A repeated one becomes one text with a comma, which is then refused as malformed. */
export function headerOf(headers: IncomingHttpHeaders, name: string): string | undefined {
  const value = headers[name]
  return Array.isArray(value) ? value.join(', ') : value
}
