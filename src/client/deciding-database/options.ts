import { type Clock, InvalidOptionsError, type Logger, option } from '../../base/index.ts'
import { type AnyResource, tableOptions } from '../../databases/sql/index.ts'
import { SERVICES_MAX } from '../../protocol/index.ts'
import { isService, type Service } from '../calls/service.ts'
import { COMMON_OPTIONS, type CommonOptions, type Settings } from '../options.ts'
import { Tenants } from '../tenants/tenants.ts'
import { namedClusterOf } from './clusters.ts'
import type { ServiceSettings } from './services/remote-service.ts'

export const DEFAULT_DECISION_TABLE = 'concordat_decision'

/** Options of a `Concordat` that keeps its decisions in one of the application's databases. */
export interface DecidingDatabaseOptions extends CommonOptions {
  /**
   * The deciding database. It commits its share of a transaction together with the decision, so it needs no PREPARE. With a list of SQL
   * databases, such as shards, each transaction is decided by one of them, if possible by one that it uses anyway.
   */
  readonly decideIn: AnyResource<unknown> | readonly AnyResource<unknown>[]
  /**
   * All databases that transactions use, with or without `decideIn`, at most one `Tenants`, and up to 50 services, including those that
   * other services call. A name must mean the same in every replica. With nothing besides `decideIn`, no decision tables are needed.
   */
  readonly resources?: readonly (AnyResource<unknown> | Tenants | Service)[]
  /** Whether to create missing tables for decisions and keys. Otherwise run `concordat.schema` in a migration. Default false. */
  readonly create?: boolean
  /** The name of the decision table, with or without a schema. Two more begin with it. Default `concordat_decision`. */
  readonly table?: string
  /**
   * How long `outcome()` can tell that a transaction was committed, from 1,000 ms. Default 3,600,000, an hour. With a list in `decideIn`,
   * every `timeoutMs` must be below it, including that of a saga's step.
   */
  readonly keepMs?: number
  /**
   * Promises that a failover of `decideIn` never loses a commit. Then recovery continues after one. Otherwise the transactions that
   * were in doubt and have no decision wait for an operator. Default false.
   */
  readonly synchronousFailover?: boolean
}

export interface DecidingSettings {
  readonly deciding: readonly AnyResource<unknown>[]
  /** Whether `decideIn` is a list. Then a branch names the database that decides it. */
  readonly isList: boolean
  /** Begins with `deciding`, and includes the servers of `tenants`. */
  readonly resources: readonly AnyResource<unknown>[]
  readonly tenants: Tenants | undefined
  readonly services: readonly ServiceSettings[]
  /** False with a single database, which prepares nothing. */
  readonly needsClaims: boolean
  readonly create: boolean
  readonly table: string
  readonly keepMs: number
  readonly synchronousFailover: boolean
}

/** What all parts of this folder share. */
export interface DecidingParts {
  readonly settings: DecidingSettings
  readonly clock: Clock
  readonly random: () => number
  readonly logger: Logger
}

const DATABASE = 'a database, as postgres(), mysql() or mongodb() returns it'
const database = option.methods<AnyResource<unknown>>(DATABASE, ['begin'])
const decidingDatabase = option.methods<AnyResource<unknown>>(DATABASE, ['begin', 'decisionStore'])

const check = option.object({
  ...COMMON_OPTIONS,
  ...tableOptions(DEFAULT_DECISION_TABLE),
  decideIn: (value, key) => (Array.isArray(value) ? checkList(value, key) : [decidingDatabase(value, key)]),
  resources: option.withDefault(option.rule<readonly unknown[]>('an array of databases', Array.isArray), []),
  keepMs: option.withDefault(option.milliseconds(1_000, 365 * 86_400_000), 3_600_000),
  synchronousFailover: option.withDefault(option.flag, false),
} satisfies option.ChecksOf<DecidingDatabaseOptions>)

/** @throws InvalidOptionsError */
export function checkDeciding(options: DecidingDatabaseOptions): {
  readonly settings: Settings
  readonly deciding: DecidingSettings
} {
  if ('coordinators' in options) {
    const { coordinators } = options
    throw new InvalidOptionsError('coordinators', 'left out, because decideIn replaces the coordinators', coordinators)
  }
  const {
    decideIn: deciding,
    resources: given,
    create,
    table,
    keepMs,
    synchronousFailover,
    ...settings
  } = check(options)
  const tenants = tenantsIn(given)
  const databases = given.flatMap((each, index) =>
    each instanceof Tenants || isService(each) ? [] : database(each, `resources[${index}]`),
  )
  const resources = [...new Set([...deciding, ...(tenants?.servers ?? []), ...databases])]
  const services = servicesIn(given, deciding, settings.secret?.[0])
  const names = [...resources, ...services].map(({ name }) => name)
  if (new Set(names).size < names.length)
    throw new InvalidOptionsError('resources', 'databases and services with different names', names)
  const shape = { isList: Array.isArray(options.decideIn), needsClaims: names.length > 1 || tenants !== undefined }
  return {
    settings,
    deciding: { ...shape, deciding, resources, tenants, services, create, table, keepMs, synchronousFailover },
  }
}

/**
 * With a list, recovery presumes no abort for a transaction that is older than the deleted decisions (rule 5 in decisions.ts).
 *
 * @throws InvalidOptionsError
 */
export function checkBelowKeepMs(timeoutMs: number, keepMs: number): void {
  if (timeoutMs < keepMs) return
  const expected = `below keepMs (${keepMs}) with a list in decideIn, because an older transaction needs an operator if its process dies`
  throw new InvalidOptionsError('timeoutMs', expected, timeoutMs)
}

function servicesIn(
  resources: readonly unknown[],
  [decideIn]: readonly AnyResource<unknown>[],
  shared: string | undefined,
): readonly ServiceSettings[] {
  const services = [...new Set(resources.filter(isService))]
  if (services.length > SERVICES_MAX)
    throw new InvalidOptionsError('resources', `an array with at most ${SERVICES_MAX} services`, services.length)
  if (services.length > 0 && decideIn?.kind === 'mongodb')
    throw new InvalidOptionsError('decideIn', 'a SQL database if resources has services; or use a saga', 'MongoDB')
  return services.map(({ name, endpoint }) => {
    if (endpoint === undefined) {
      const expected = `an array in which each service has its URL: service('${name}', { url })`
      throw new InvalidOptionsError('resources', expected, name, 'one without')
    }
    const { url, token, secret = shared, ca } = endpoint
    if (token !== undefined) return { name, url, ca, credentials: { token } }
    if (secret === undefined) throw new InvalidOptionsError('secret', `the secret of the service "${name}"`, secret)
    return { name, url, ca, credentials: { secret } }
  })
}

function checkList(given: readonly unknown[], key: string): readonly AnyResource<unknown>[] {
  const list = [...new Set(given.map((each, index) => decidingDatabase(each, `${key}[${index}]`)))]
  const names = list.map(({ name }) => name)
  if (list.length === 0 || list.some(({ kind }) => kind === 'mongodb'))
    throw new InvalidOptionsError(key, "one database, or a list of SQL databases: MongoDB can't prepare", names)
  if (new Set(names.map(namedClusterOf)).size < list.length)
    throw new InvalidOptionsError(key, 'databases with different names', names)
  return list
}

/** @throws InvalidOptionsError */
export function tenantsIn(resources: readonly unknown[]): Tenants | undefined {
  const [tenants, second] = new Set(resources.filter((each): each is Tenants => each instanceof Tenants))
  if (second !== undefined) throw new InvalidOptionsError('resources', 'an array with at most one Tenants', 'several')
  if (tenants?.servers.length === 0)
    throw new InvalidOptionsError('servers', 'a database on each server of the Tenants, for their recovery', [])
  return tenants
}
