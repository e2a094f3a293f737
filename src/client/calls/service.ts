import { InvalidOptionsError, isLoopback, option } from '../../base/index.ts'

/** How an application with a deciding database reaches a service's endpoints. With a fleet, the coordinators' configuration says that. */
export interface ServiceOptions {
  /** Where its endpoints are, such as `http://stock.internal/concordat`. It may lead to any replica. */
  readonly url: string
  /** Signs the requests to the endpoints. Default: the `secret` of the `Concordat`. */
  readonly secret?: string
  /** A bearer token instead of a signature. It needs `https`, or a loopback address. */
  readonly token?: string
  /** PEM text or file: the service's certificate authority. Default: those that Node.js trusts. */
  readonly ca?: string
}

/** A service that takes part in transactions. `name` is the one that the service gives itself. */
export interface Service {
  readonly kind: 'service'
  readonly name: string
  /** @internal Not enumerable, so that no log shows the credentials. */
  readonly endpoint?: ServiceOptions | undefined
}

const SECRET_LENGTH_MIN = 16
const SECRET = `a random string of at least ${SECRET_LENGTH_MIN} characters, for example from "openssl rand -hex 32"`
const isSecret = (value: unknown): boolean => typeof value === 'string' && value.length >= SECRET_LENGTH_MIN
const hidden = (value: unknown): unknown =>
  typeof value === 'string' ? `${value.length} characters` : value && typeof value
const checkSecret = option.rule<string>(SECRET, isSecret, hidden)

/** The option `secret`: one, or a list for a rotation, of which the first signs. */
export function checkSecrets(value: unknown, key: string): readonly string[] {
  if (!Array.isArray(value) || value.length === 0) return [checkSecret(value, key)]
  return value.map((each, index) => checkSecret(each, `${key}[${index}]`))
}

const checkOptions = option.object({
  url: option.rule<string>('an http or https URL without a login, a query or a fragment', isBaseUrl, (url) =>
    typeof url === 'string' ? url.replace(/[^/]*@|\?.*/g, '…') : url,
  ),
  secret: option.optional(checkSecret),
  token: option.optional(checkSecret),
  ca: option.optional(option.text('PEM text, or the path of a file')),
} satisfies option.ChecksOf<ServiceOptions>)

/**
 * Names a service. With a deciding database, list it in `resources` with its `url`, so that this application can end its branches. A
 * service with its own commit logic is also passed to `tx.enlist`.
 *
 * @param name 1 to 64 characters of `A-Z a-z 0-9 . _ -`
 * @throws InvalidOptionsError
 * @example
 * import { Concordat, service } from 'concordat'
 *
 * const stock = service('stock', { url: 'http://stock.internal/concordat' })
 * const shop = new Concordat({ decideIn: flights, resources: [flights, stock], secret: process.env.CONCORDAT_SECRET })
 * await shop.transaction((tx) => tx.fetch('http://stock.internal/take/lamp', { method: 'POST' }))
 */
export function service(name: string, options?: ServiceOptions): Service {
  const named = { kind: 'service', name: option.participantName(name, 'name') } as const
  if (options === undefined) return named
  const { url, secret, token } = checkOptions(options)
  const { href, protocol, hostname } = new URL(url)
  if (token !== undefined && secret !== undefined)
    throw new InvalidOptionsError('token', 'left out if there is a secret', 'set')
  if (token !== undefined && protocol === 'http:' && !isLoopback(hostname.replace(/^\[|\]$/g, '')))
    throw new InvalidOptionsError('url', 'https with a token, which http would reveal; or use a secret', url)
  return Object.defineProperty(named, 'endpoint', { value: { ...options, url: href.replace(/\/+$/, '') } })
}

export function isService(resource: unknown): resource is Service {
  return (resource as Partial<Service> | null)?.kind === 'service'
}

function isBaseUrl(value: unknown): boolean {
  const url = typeof value === 'string' ? URL.parse(value) : null
  return url !== null && /^https?:$/.test(url.protocol) && url.href === url.origin + url.pathname
}
