import { ConfigError } from '../../base/index.ts'
import type { ServiceSettings } from '../../client/index.ts'
import { databaseLocationOf, readDatabaseUrl } from '../../coordinator/config/index.ts'
import { readService } from './services.ts'

/** A database or a service from the command line. No message may repeat its URL, which may contain a password. */
export interface NamedUrl {
  /** The application's name for it; if none was given, its location. */
  readonly name: string
  readonly url: string
  /** `host:port/database` */
  readonly location: string
  readonly isDeciding: boolean
  readonly service?: ServiceSettings
}

const NAMED_URL = /^(?:(?<name>[^=:]+)=)?(?<url>(?<scheme>[\w+]+):\/\/.*)$/s
/** Without this, the second URL of a list would be read as the end of the first one's password. */
const SEPARATOR = /[,\s]+(?=(?:[^=:,\s]+=)?[\w+]+:\/\/)/
/** It may name several hosts, so it is no `URL`. */
const MONGODB_URL = /^[\w+]+:\/\/(?:[^@/?]*@)?(?<location>[^@/?]+(?:\/[^@/?]*)?)(?:\?[^@]*)?$/
const SCHEMES = ['postgres', 'postgresql', 'mysql', 'mariadb']

/**
 * Reads the values of `--decide-in` and `--resources`. As in the application, `resources` may repeat a deciding database.
 *
 * @returns the deciding databases first
 * @throws ConfigError
 */
export function readNamedUrls(decideIn: readonly string[], resources: readonly string[]): readonly NamedUrl[] {
  const flagOf = (at: number, { length }: readonly string[]) =>
    length === 1 ? '--decide-in' : `--decide-in number ${at + 1}`
  const databases = onlyFirstMayBeMongodb([
    ...split(decideIn).map((text, at, all) => ({ ...readNamedUrl(text, flagOf(at, all)), isDeciding: true })),
    ...split(resources).map((text, at) => readNamedUrl(text, `--resources number ${at + 1}`)),
  ])
  const deciding = databases.filter(({ isDeciding }) => isDeciding)
  if (deciding.some(({ service }) => service))
    throw new ConfigError("a service can't decide; give it as --resources NAME=URL")
  if (deciding.length === 1) return databases
  if (deciding.some(({ url }) => isMongodbUrl(url)))
    throw new ConfigError("a MongoDB can't prepare, so it can't be one of several deciding databases")
  if (deciding.every(hasName)) return databases
  throw new ConfigError(
    "a branch names its deciding database, so give each with the application's name: --decide-in NAME=URL",
  )
}

/**
 * Reads URLs that are a command's arguments, and adds them to `earlier`, the result of `readNamedUrls`.
 *
 * @throws ConfigError
 */
export function readUrlArguments(given: readonly string[], earlier: readonly NamedUrl[]): readonly NamedUrl[] {
  const added = split(given).map((text, at) => readNamedUrl(text, `argument number ${at + 1}`))
  return onlyFirstMayBeMongodb([...earlier, ...added.filter(({ url }) => isMongodbUrl(url)), ...added])
}

export function isMongodbUrl(url: string): boolean {
  return /^mongodb(?:\+srv)?:/.test(url)
}

/** In the order of their first databases. */
export function groupByServer<Named extends Pick<NamedUrl, 'url'>>(databases: readonly Named[]): readonly Named[][] {
  const keyOf = ({ url }: Named): string => {
    if (isMongodbUrl(url)) return url
    const { host, searchParams } = new URL(url)
    return JSON.stringify([addressOf(url), host, searchParams.get('host'), searchParams.get('port')])
  }
  return [...Map.groupBy(databases, keyOf).values()]
}

/** `host:port` */
export function addressOf(url: string): string {
  if (isMongodbUrl(url)) return MONGODB_URL.exec(url)!.groups!.location!.split('/')[0]!
  const location = databaseLocationOf(url)
  return location.slice(0, location.length - new URL(url).pathname.length)
}

/** The database that `pg` or `mysql2` opens for this URL. */
export function databaseNameOf(url: string): string {
  const { pathname, username } = new URL(url)
  const path = pathname.slice(1)
  try {
    if (!url.startsWith('postgres')) return decodeURIComponent(path)
    return decodeURI(path) || process.env.PGDATABASE || decodeURIComponent(username)
  } catch {
    return path
  }
}

function split(values: readonly string[]): readonly string[] {
  return values.flatMap((text) => text.trim().split(SEPARATOR))
}

function onlyFirstMayBeMongodb(given: readonly NamedUrl[]): readonly NamedUrl[] {
  const databases = distinct(given)
  const other = databases.slice(1).find(({ url }) => isMongodbUrl(url))
  if (other === undefined) return databases
  throw new ConfigError(`"${other.name}" is a MongoDB, which can't prepare, so it can only be the deciding database`)
}

function distinct(given: readonly NamedUrl[]): readonly NamedUrl[] {
  const byLocation = new Map<string, NamedUrl>()
  for (const each of given) {
    const earlier = byLocation.get(each.location) ?? each
    if (hasName(earlier) && hasName(each) && earlier.name !== each.name)
      throw new ConfigError(`${each.location} has two names, "${earlier.name}" and "${each.name}"; give it once`)
    byLocation.set(each.location, hasName(each) ? { ...earlier, name: each.name } : earlier)
  }
  const databases = [...byLocation.values()]
  const byName = new Map(databases.map((each) => [each.name, each]))
  const twin = databases.find((each) => each !== byName.get(each.name))
  if (twin !== undefined) throw new ConfigError(`two databases are named "${twin.name}"; use the application's names`)
  return databases
}

function hasName({ name, location }: NamedUrl): boolean {
  return name !== location
}

function readNamedUrl(text: string, flag: string): NamedUrl {
  const { name, url: given = '', scheme = '' } = NAMED_URL.exec(text.trim())?.groups ?? {}
  if (name !== undefined && /^https?$/.test(scheme)) {
    const service = readService(name, given)
    return { name, url: service.url, location: service.url, isDeciding: false, service }
  }
  if (isMongodbUrl(given)) {
    const location = MONGODB_URL.exec(given)?.groups?.location
    if (location === undefined)
      throw new ConfigError(`${flag} is not a valid MongoDB URL; percent-encode @ / ? in the user and the password`)
    return { name: name ?? location, url: given, location, isDeciding: false }
  }
  const url = SCHEMES.includes(scheme) ? readDatabaseUrl(given) : undefined
  if (url === undefined)
    throw new ConfigError(
      `${flag} is not a database URL; use NAME=postgres://…, NAME=mysql://… or NAME=mongodb://…, or NAME=http://… for a service`,
    )
  const location = databaseLocationOf(url)
  return { name: name ?? location, url, location, isDeciding: false }
}
