import type { IncomingHttpHeaders } from 'node:http'
import { isIP } from 'node:net'
import type { Authorizer, Caller } from '../../../coordinator/access/index.ts'
import type { RemoteParty } from '../../../protocol/wire/index.ts'
import { type GatewayResponse, problemResponse } from './response.ts'
import type { SignInStore } from './sign-in-store.ts'

/** Authenticates and authorizes HTTP callers, by the same rules as connections of the wire protocol. */
export class HttpAccessControl {
  readonly #access: Authorizer
  readonly #signIns: SignInStore
  readonly #names: ReadonlySet<string>
  readonly #asksForPassword: boolean

  /**
   * @param names the host names of this gateway, besides `localhost`
   * @param asksForPassword whether a browser that has not signed in should prompt for a token
   */
  constructor(access: Authorizer, signIns: SignInStore, names: Iterable<string>, asksForPassword = true) {
    this.#asksForPassword = asksForPassword
    this.#access = access
    this.#signIns = signIns
    this.#names = new Set(['localhost', ...[...names].map((name) => name.toLowerCase())])
  }

  /**
   * Refuses requests that another site's page made a browser send.
   *
   * - DNS rebinding: the page's own host name resolves to this gateway, so `Host` must be an address or a known name.
   * - Cross-site requests: the browser adds certificates and passwords automatically. It reports a request's origin in
   *   `Sec-Fetch-Site`, or at least in `Origin`.
   */
  refuseCrossSite(method: string, headers: IncomingHttpHeaders): GatewayResponse | undefined {
    const name = hostOf(headers.host ?? '')
    if (isIP(name) === 0 && !this.#names.has(name)) {
      const message = `${JSON.stringify(name)} is not a name of this gateway; use its address, or add the name to http.names in the coordinator's configuration`
      return problemResponse(421, 'HTTP_HOST_UNKNOWN', message)
    }
    const site = siteOf(headers)
    if (site === 'none' || site === 'same-origin') return undefined
    // A link on another site may open a page, which changes nothing. Cross-site form submissions are refused.
    if (method === 'GET' && headers['sec-fetch-mode'] === 'navigate') return undefined
    return problemResponse(403, 'HTTP_CROSS_SITE', 'a page of another site sent this request; nothing was done')
  }

  /**
   * Identifies the caller. A browser attaches its cookie no matter which page sends the request, so a cookie
   * authenticates a POST only from the console's own script: same-origin, and with a header that no form or link can
   * set.
   */
  callerOf(remote: RemoteParty, method: string, headers: IncomingHttpHeaders): Caller {
    const { authorization, cookie } = headers
    const isOwnScript = siteOf(headers) === 'same-origin' && headers['x-concordat'] !== undefined
    const mayBeSignedIn =
      (method !== 'POST' || isOwnScript) && authorization === undefined && remote.certificate === undefined
    const signedIn = mayBeSignedIn ? this.#signIns.callerOf(cookie) : undefined
    // The rules may have changed since the browser signed in.
    if (signedIn !== undefined) return this.#access.callerWith(signedIn.address, signedIn.credentials)
    return this.#access.callerOf(remote, secretOf(authorization))
  }

  /** Refuses a caller without permission for `action`. */
  refuse(caller: Caller, action: string | undefined, headers: IncomingHttpHeaders): GatewayResponse | undefined {
    const denial = action === undefined ? undefined : this.#access.denialOf(caller, action)
    if (denial === undefined) return undefined
    const { authorization } = headers
    // After a 403 a browser would keep a mistyped password, and never ask again.
    const isMistyped = caller.hasWrongToken === true && /^basic /i.test(authorization ?? '')
    if (!isMistyped && (caller.name !== undefined || authorization !== undefined)) {
      const hint = /^\S+$/.test(authorization ?? '') ? '. The header is "authorization: Bearer <token>"' : ''
      return problemResponse(403, denial.code, denial.message + hint)
    }
    // The challenge makes browsers prompt for a password, which is the token. It is omitted for scripts, whose request
    // would block on the prompt.
    const asks = this.#asksForPassword && (headers['sec-fetch-mode'] ?? 'navigate') === 'navigate'
    const challenge = 'Basic realm="Concordat: any name, and a token as password", charset="UTF-8"'
    return problemResponse(401, denial.code, denial.message, asks ? { 'www-authenticate': challenge } : {})
  }
}

/** The origin of a request, as a `Sec-Fetch-Site` value; `none` also for clients that are not browsers. */
function siteOf({ host, origin, ...headers }: IncomingHttpHeaders): unknown {
  if (headers['sec-fetch-site'] !== undefined) return headers['sec-fetch-site']
  if (origin === undefined) return 'none'
  return originHost(origin) === host ? 'same-origin' : 'cross-site'
}

/**
 * The token in `Bearer <token>`, or in `Basic` as the password. A malformed value counts as a wrong token, not a
 * missing one.
 */
function secretOf(authorization: string | undefined): string | undefined {
  if (authorization === undefined) return undefined
  const [, scheme = '', value = ''] = /^(\w+) +(.+)$/.exec(authorization) ?? []
  if (scheme.toLowerCase() !== 'basic') return value
  const [, ...password] = Buffer.from(value, 'base64').toString('utf8').split(':')
  return password.join(':')
}

/** `[::1]:7480` → `::1`. */
function hostOf(host: string): string {
  const [, bracketed, plain = ''] = /^(?:\[([^\]]*)\]|([^:]*))(?::\d*)?$/.exec(host.toLowerCase()) ?? []
  return bracketed ?? plain.replace(/\.$/, '')
}

function originHost(origin: string): string | undefined {
  return URL.canParse(origin) ? new URL(origin).host : undefined
}
