import * as z from 'zod'
import { isRemote, type ReportIssue } from './schema-helpers.ts'

/** A service's URL: scheme, host, port and path only. */
export const serviceUrl = z.string().transform((text, context): string => {
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url !== undefined && isPlain(url)) return `${url.origin}${url.pathname.replace(/\/+$/, '')}`
  const message =
    'expected a URL such as https://payments.internal:8443/concordat, without user, password, query or fragment'
  context.addIssue({ code: 'custom', message })
  return z.NEVER
})

function isPlain(url: URL): boolean {
  const hasMore = url.username !== '' || url.password !== '' || url.search !== '' || url.hash !== ''
  return /^https?:$/.test(url.protocol) && !hasMore
}

interface HttpKeys {
  readonly url: readonly string[]
  readonly secret?: string | undefined
  readonly token?: string | undefined
  readonly ca?: string | undefined
  readonly plainHttp: boolean
}

/** Checks that the keys of one service are consistent. */
export function checkServiceConfig({ url, secret, token, ca, plainHttp }: HttpKeys, report: ReportIssue): void {
  if (secret !== undefined && token !== undefined) report('token', 'set either secret or token, not both')
  for (const [key, value] of Object.entries({ secret, token, ca })) {
    if (value !== undefined && url.length === 0)
      report(key, 'is only for services with a url; add url, or remove this key')
  }
  if (new Set(url).size < url.length) report('url', 'lists the same URL twice')
  for (const each of url.map((text) => new URL(text))) {
    if (each.protocol === 'http:' && ca !== undefined) report('ca', 'is only for https URLs')
    if (!isRemote(each)) continue
    if (secret === undefined && token === undefined)
      report(
        'url',
        `a service at ${each.host} needs a secret or a token, or any client could decide its branches; set one here and in the service`,
      )
    if (each.protocol !== 'http:' || plainHttp) continue
    report(
      'url',
      `without TLS a service must be on loopback, but its host is ${each.host}; use https, or set plainHttp if you trust the network`,
    )
  }
}
