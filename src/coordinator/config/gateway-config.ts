import * as z from 'zod'
import { isLoopback } from '../../base/index.ts'
import { parseEndpoint } from '../../protocol/wire/index.ts'
import type { AccessKeys } from './access-config.ts'
import { address, oneOrMore, type ReportIssue } from './schema-helpers.ts'

const hostName = z.string().regex(/^[\w.-]+$/, 'expected a host name without a port, for example concordat.internal')

/** The configuration of the HTTP gateway. */
export const gatewaySchema = z.strictObject({
  listen: address,
  /** Host names under which callers reach it, besides IP addresses and those in `members`. */
  names: oneOrMore(z.array(hostName)).default([]),
  /** The names of the resources whose sagas and outboxes the console shows. */
  databases: oneOrMore(z.array(z.string())).default([]),
})

interface GatewayKeys extends AccessKeys {
  readonly http?: { readonly listen: string; readonly databases?: readonly string[] } | undefined
  readonly resources?: readonly { readonly name: string }[]
}

/**
 * Rejects an unsafe gateway configuration. The gateway decides transactions, so unauthenticated callers must not reach
 * it.
 */
export function checkGateway({ http, tls, access, resources = [] }: GatewayKeys, report: ReportIssue): void {
  if (http === undefined) return
  for (const name of http.databases ?? [])
    if (!resources.some((each) => each.name === name))
      report('http.databases', `${name} is not the name of a database in resources`)
  const key = 'http.listen'
  if (access !== undefined && tls?.ca === undefined)
    return report(key, 'needs tls.ca where access is set: the coordinators recognize each other by their certificates')
  if (isLoopback(parseEndpoint(http.listen).host) || (tls !== undefined && access !== undefined)) return
  const missing = [...(tls === undefined ? ['tls'] : []), ...(access === undefined ? ['access'] : [])].join(' and ')
  report(key, `is not on loopback, and everyone who reaches it could decide transactions: set ${missing}, or 127.0.0.1`)
}
