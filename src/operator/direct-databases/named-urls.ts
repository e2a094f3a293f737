import { ConfigError } from '../../base/index.ts'
import { databaseLocationOf, readDatabaseUrl } from '../../coordinator/config/index.ts'

/** A database from the command line. No message may repeat its URL, which may contain a password. */
export interface NamedUrl {
  /** The application's name for it; if none was given, its location. */
  readonly name: string
  readonly url: string
  /** `host:port/database` */
  readonly location: string
}

const NAMED_URL = /^(?:(?<name>[^=:]+)=)?(?<url>(?<scheme>[\w+]+):\/\/.*)$/s
/** Without this, the second URL of a list would be read as the end of the first one's password. */
const SEPARATOR = /[,\s]+(?=(?:[^=:,\s]+=)?[\w+]+:\/\/)/
/** It may name several hosts, so it is no `URL`. */
const MONGODB_URL = /^[\w+]+:\/\/(?:[^@/?]*@)?(?<location>[^@/?]+(?:\/[^@/?]*)?)(?:\?[^@]*)?$/
const SCHEMES = ['postgres', 'postgresql', 'mysql', 'mariadb']

/**
 * Reads the values of `--decide-in` and `--resources`. As in the application, `resources` may repeat the deciding database.
 *
 * @returns the deciding database first
 * @throws ConfigError
 */
export function readNamedUrls(decideIn: string, resources: readonly string[]): readonly NamedUrl[] {
  if (SEPARATOR.test(decideIn.trim()))
    throw new ConfigError('--decide-in takes one database; give the others with --resources')
  return onlyFirstMayBeMongodb([
    readNamedUrl(decideIn, '--decide-in'),
    ...resources
      .flatMap((text) => text.trim().split(SEPARATOR))
      .map((text, at) => readNamedUrl(text, `--resources number ${at + 1}`)),
  ])
}

/**
 * Reads URLs that are a command's arguments, and adds them to `earlier`, the result of `readNamedUrls`.
 *
 * @throws ConfigError
 */
export function readUrlArguments(given: readonly string[], earlier: readonly NamedUrl[]): readonly NamedUrl[] {
  const urls = given.flatMap((text) => text.trim().split(SEPARATOR))
  const added = urls.map((text, at) => readNamedUrl(text, `argument number ${at + 1}`))
  return onlyFirstMayBeMongodb([...earlier, ...added.filter(({ url }) => isMongodbUrl(url)), ...added])
}

export function isMongodbUrl(url: string): boolean {
  return /^mongodb(?:\+srv)?:/.test(url)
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
  const twin = databases.find((each) => each !== databases.find(({ name }) => name === each.name))
  if (twin !== undefined) throw new ConfigError(`two databases are named "${twin.name}"; use the application's names`)
  return databases
}

function hasName({ name, location }: NamedUrl): boolean {
  return name !== location
}

function readNamedUrl(text: string, flag: string): NamedUrl {
  const { name, url: given = '', scheme = '' } = NAMED_URL.exec(text.trim())?.groups ?? {}
  if (isMongodbUrl(given)) {
    const location = MONGODB_URL.exec(given)?.groups?.location
    if (location === undefined)
      throw new ConfigError(`${flag} is not a valid MongoDB URL; percent-encode @ / ? in the user and the password`)
    return { name: name ?? location, url: given, location }
  }
  const url = SCHEMES.includes(scheme) ? readDatabaseUrl(given) : undefined
  if (url === undefined)
    throw new ConfigError(`${flag} is not a database URL; use NAME=postgres://…, NAME=mysql://… or NAME=mongodb://…`)
  const location = databaseLocationOf(url)
  return { name: name ?? location, url, location }
}
