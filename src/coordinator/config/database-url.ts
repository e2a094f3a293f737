/** The table of `witness: true`. */
const DEFAULT_WITNESS_TABLE = 'concordat_witness'

/** The drivers' default ports. */
const DEFAULT_PORTS: Readonly<Record<string, string>> = { 'postgres:': '5432', 'postgresql:': '5432' }
const MYSQL_PORT = '3306'

/**
 * scheme://user:password@host:port/database?key=value. A password may contain any character: the host begins after the
 * first @ that is followed by a well-formed remainder.
 */
const URL_PARTS =
  /^(?<scheme>\w+:)\/\/(?:(?<user>[^:]*?)(?::(?<password>.*?))?@)??(?<host>\[[^\]]+\]|[^@:/?#[\]]*)(?<port>:\d+)?(?<path>\/[^@?#]*)?(?:\?(?<query>[\w.-]+=.*)?)?$/s

/** Query parameters in which cloud providers and frameworks specify a Unix socket. */
const SOCKET_KEYS = ['host', 'socketPath', 'socket', 'unix_socket', 'unix_sock']

/** MySQL's `ssl-mode` values as settings of the driver, which ignores `ssl-mode`. */
const SSL_MODES: Readonly<Record<string, string>> = {
  REQUIRED: '{"rejectUnauthorized":false}',
  VERIFY_CA: '{"rejectUnauthorized":true}',
  VERIFY_IDENTITY: '{"rejectUnauthorized":true}',
}

/**
 * Converts a database URL to a form that both drivers understand. Accepts Unix sockets without a host, and passwords
 * with unescaped special characters. Undefined if the string is not a URL.
 */
export function readDatabaseUrl(text: string): string | undefined {
  const parts = URL_PARTS.exec(text.trim())?.groups
  if (parts === undefined) return text.includes('://') && URL.canParse(text) ? text : undefined
  const { scheme = '', user, password, port = '', path = '' } = parts
  const isMysql = DEFAULT_PORTS[scheme] === undefined
  const { query, socket } = readQuery(parts.query, isMysql)
  const host = hostOf(parts.host ?? '', user !== undefined, isMysql ? undefined : socket)
  const secret = password === undefined ? '' : `:${escaped(password)}`
  const credentials = user === undefined ? '' : `${escaped(user)}${secret}@`
  const url = `${scheme}//${credentials}${host}${port}${path}${query === '' ? '' : `?${query}`}`
  return URL.canParse(url) ? url : undefined
}

/**
 * A database's location: `host:port/database`, without user, password and options. Equal locations are the same
 * database.
 */
export function databaseLocationOf(url: string): string {
  const { protocol, hostname, port, pathname, searchParams } = new URL(url)
  const host = searchParams.get('socketPath') ?? decodeURIComponent(hostname)
  return `${host}:${port === '' ? (DEFAULT_PORTS[protocol] ?? MYSQL_PORT) : port}${pathname}`
}

/** Both PostgreSQL drivers accept a socket's directory as host; a URL with a user needs a host. */
function hostOf(host: string, hasUser: boolean, socket: string | undefined): string {
  if (socket !== undefined) return encodeURIComponent(socket.replace(/\/\.s\.PGSQL\.\d+$/, ''))
  return host === '' && hasUser ? 'localhost' : host
}

/**
 * Extracts the socket, and renames its key for MySQL's driver. A query without socket and `ssl-mode` is not changed.
 */
function readQuery(
  text: string | undefined,
  isMysql: boolean,
): { readonly query: string; readonly socket: string | undefined } {
  const query = new URLSearchParams(text)
  const key = SOCKET_KEYS.find((each) => query.get(each)?.startsWith('/'))
  const socket = key === undefined ? undefined : (query.get(key) ?? undefined)
  const mode = isMysql ? query.get('ssl-mode') : null
  if (key === undefined && mode === null) return { query: text ?? '', socket }
  if (key !== undefined) query.delete(key)
  if (isMysql && socket !== undefined) query.set('socketPath', socket)
  if (mode !== null) {
    query.delete('ssl-mode')
    const ssl = SSL_MODES[mode.toUpperCase()]
    if (ssl !== undefined) query.set('ssl', ssl)
  }
  return { query: query.toString(), socket }
}

/** Escapes a string that may be escaped already. */
function escaped(text: string): string {
  try {
    return encodeURIComponent(decodeURIComponent(text))
  } catch {
    return encodeURIComponent(text)
  }
}

/**
 * The witness table, quoted and qualified, because an application's session may have another default database or search
 * path. Undefined if witness rows are off.
 */
export function configuredWitnessTable({
  kind,
  url,
  witness = true,
}: {
  readonly kind: string
  readonly url: string
  readonly witness?: boolean | string | undefined
}): string | undefined {
  if (witness === false) return undefined
  const name = witness === true ? DEFAULT_WITNESS_TABLE : witness
  const [place, quote] =
    kind === 'postgres' ? ['public', '"'] : [decodeURIComponent(new URL(url).pathname.slice(1)), '`']
  const parts = name.includes('.') || place === '' ? name.split('.') : [place, name]
  return parts.map((part) => `${quote}${part.replaceAll(quote, quote + quote)}${quote}`).join('.')
}
