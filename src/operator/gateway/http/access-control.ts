import type { IncomingHttpHeaders } from 'node:http'
import { isIP } from 'node:net'
import type { Authorizer, Caller } from '../../../coordinator/access/index.ts'
import type { RemoteParty } from '../../../protocol/wire/index.ts'
import { type Answer, problem } from './response.ts'
import type { SignIns } from './sign-in-store.ts'

/** Decides who a caller is and what it may do, by the same rules as connections over the wire. */
export class Admission {
  readonly #access: Authorizer
  readonly #signIns: SignIns
  readonly #names: ReadonlySet<string>

  /** @param names the host names of this gateway, besides `localhost` */
  constructor(access: Authorizer, signIns: SignIns, names: Iterable<string>) {
    this.#access = access
    this.#signIns = signIns
    this.#names = new Set(['localhost', ...[...names].map((name) => name.toLowerCase())])
  }

  /**
   * Refuses what a foreign web page made a browser send.
   *
   * - DNS rebinding: the page's own host name leads here, so `Host` must be an address or a known name.
   * - Cross-site requests: the browser adds certificates and passwords by itself. It says where a request comes from in
   *   `Sec-Fetch-Site`, or at least in `Origin`.
   */
  refuseForeign(method: string, headers: IncomingHttpHeaders): Answer | undefined {
    const name = hostOf(headers.host ?? '')
    if (isIP(name) === 0 && !this.#names.has(name)) {
      const message = `${JSON.stringify(name)} is not a name of this gateway; use its address, or add the name to http.names in the coordinator's configuration`
      return problem(421, 'HTTP_HOST_UNKNOWN', message)
    }
    const site = siteOf(headers)
    if (site === 'none' || site === 'same-origin') return undefined
    // A link from elsewhere may open a page, which changes nothing. A form may not send one.
    if (method === 'GET' && headers['sec-fetch-mode'] === 'navigate') return undefined
    return problem(403, 'HTTP_CROSS_SITE', 'a page of another site sent this request; nothing was done')
  }

  /**
   * A browser adds its cookie by itself, whatever page sends a request. So a cookie changes something only for the console's
   * own script: from this site, and with a header that no form or link can send.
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

  /** Refuses a caller without the right to do `action`. */
  refuse(caller: Caller, action: string | undefined, headers: IncomingHttpHeaders): Answer | undefined {
    const denial = action === undefined ? undefined : this.#access.denialOf(caller, action)
    if (denial === undefined) return undefined
    const { authorization } = headers
    // After a 403 a browser would keep a mistyped password, and never ask again.
    const isMistyped = caller.hasWrongToken === true && /^basic /i.test(authorization ?? '')
    if (!isMistyped && (caller.name !== undefined || authorization !== undefined)) {
      const hint = /^\S+$/.test(authorization ?? '') ? '. The header is "authorization: Bearer <token>"' : ''
      return problem(403, denial.code, denial.message + hint)
    }
    // This makes browsers ask for a password, which is the token. Not for a page's script, whose request would wait for it.
    const asks = (headers['sec-fetch-mode'] ?? 'navigate') === 'navigate'
    const challenge = 'Basic realm="Concordat: any name, and a token as password", charset="UTF-8"'
    return problem(401, denial.code, denial.message, asks ? { 'www-authenticate': challenge } : {})
  }
}

/** Where a browser's request comes from, in the words of `Sec-Fetch-Site`; `none` also for programs. */
function siteOf({ host, origin, ...headers }: IncomingHttpHeaders): unknown {
  if (headers['sec-fetch-site'] !== undefined) return headers['sec-fetch-site']
  if (origin === undefined) return 'none'
  return originHost(origin) === host ? 'same-origin' : 'cross-site'
}

/** The token in `Bearer <token>`, or in `Basic` as the password. An unreadable value is a wrong token, not none. */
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
