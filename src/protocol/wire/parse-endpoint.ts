import { ConfigError } from '../../base/index.ts'
import type { Endpoint } from './network.ts'

/**
 * Parses `host:port`, with IPv6 hosts in brackets.
 *
 * @throws ConfigError for any other string
 */
export function parseEndpoint(text: string): Endpoint {
  const match = /^(?:\[([0-9A-Fa-f:.]+)\]|([^:\s]+)):(\d{1,5})$/.exec(text)
  const port = Number(match?.[3])
  if (match === null || port > 65_535)
    throw new ConfigError(`${JSON.stringify(text)} is not an address; write host:port, for example 10.0.0.1:7400`)
  return { host: match[1] ?? match[2] ?? '', port }
}
