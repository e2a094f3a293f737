import { InvalidOptionsError, type Logger, option, silentLogger } from '../../base/index.ts'
import { type ConcordatOptions, checkSecrets } from '../../client/index.ts'
import type { Resource } from '../../databases/sql/index.ts'
import { JOINED_RESOURCE_CHARACTERS_MAX } from '../../protocol/index.ts'

/** Options of `joining`. Give `name` if its callers have a deciding database, or `coordinators` and `cluster` if they have a fleet. */
export interface JoiningOptions extends Pick<ConcordatOptions, 'strict' | 'interceptRejections'> {
  /** The name under which callers list this service in their `resources`. */
  readonly name?: string
  /** The callers' `secret`. With a list, any of them is accepted, and the first one signs this service's own calls. */
  readonly secret: string | readonly string[] | undefined
  /**
   * The databases that handlers may use, 1 to 16, with names of at most 44 characters of `A-Z a-z 0-9 . _ -`. With a fleet, use the names
   * of the coordinators' configuration.
   */
  readonly resources: readonly Resource<unknown>[]
  /** Whether to check the databases and create their witness tables now, instead of in the first call. Default false. */
  readonly create?: boolean
  /** With `name`: the path under which the middleware serves the callers' endpoints. Default `/concordat`. */
  readonly path?: string
  /** `host:port` of some or all coordinators, as an array or a comma-separated string. The others are discovered. */
  readonly coordinators?: ConcordatOptions['coordinators']
  /** The fleet's cluster id. Calls inside transactions of another fleet are refused. */
  readonly cluster?: string
  /** TLS to the coordinators; mutual with `key` and `cert`. */
  readonly tls?: ConcordatOptions['tls']
  /** An access token, instead of a certificate; see `access` in the coordinators' configuration. */
  readonly token?: string
  /**
   * About how long a statement waits for a lock, in ms. Then its call fails, and the caller may retry. That is how a deadlock between
   * services ends. MySQL and MariaDB round up to whole seconds. Default 2,000.
   */
  readonly lockTimeoutMs?: number
  /** How long a handler may run, and a branch may be prepared before it is reported, in ms, 1 to 86,400,000. Default 60,000. */
  readonly timeoutMaxMs?: number
  /**
   * Limit of open joined calls, 1 to 100,000; each may hold a pool's session. More are refused with JOIN_BUSY. Default
   * 1,000.
   */
  readonly openMax?: number
  /** How long `close()` waits for joined calls before it abandons them, in ms. Default 10,000. */
  readonly closeTimeoutMs?: number
  /** Receives problems that no call can report. Default: no logging. */
  readonly logger?: Logger
}

/** Defaults of `joining`. Times in milliseconds. */
const JOINING_DEFAULTS = {
  lockTimeoutMs: 2_000,
  timeoutMaxMs: 60_000,
  openMax: 1_000,
  closeTimeoutMs: 10_000,
} as const

const DAY_MS = 86_400_000
const RESOURCES_MAX = 16
const RESOURCE_NAME = /^[A-Za-z0-9._-]+$/

const check = option.object({
  name: option.optional(option.participantName),
  secret: checkSecrets,
  create: option.withDefault(option.flag, false),
  path: option.withDefault(
    option.text('a path such as "/concordat"', (path) => /^(\/[\w.~-]+)+$/.test(path)),
    '/concordat',
  ),
  coordinators: option.passedOn(),
  cluster: option.optional(option.ownCluster),
  resources: checkResources,
  strict: option.strict,
  interceptRejections: option.withDefault(option.flag, true),
  tls: option.passedOn(),
  token: option.passedOn(),
  lockTimeoutMs: option.withDefault(option.whole(1, DAY_MS), JOINING_DEFAULTS.lockTimeoutMs),
  timeoutMaxMs: option.withDefault(option.whole(1, DAY_MS), JOINING_DEFAULTS.timeoutMaxMs),
  openMax: option.withDefault(option.whole(1, 100_000), JOINING_DEFAULTS.openMax),
  closeTimeoutMs: option.withDefault(option.whole(1, DAY_MS), JOINING_DEFAULTS.closeTimeoutMs),
  logger: option.logger(silentLogger),
} satisfies option.ChecksOf<JoiningOptions>)

export type JoiningSettings = ReturnType<typeof check>

/** @throws InvalidOptionsError */
export function checkJoiningOptions(options: JoiningOptions): JoiningSettings {
  const settings = check(options)
  const { name, coordinators, cluster, resources } = settings
  if (coordinators !== undefined || cluster !== undefined) option.ownCluster(cluster, 'cluster')
  else if (name === undefined)
    throw new InvalidOptionsError('name', "this service's name, unless coordinators and cluster name a fleet", name)
  const blind = resources.findIndex(({ inDoubt }) => inDoubt.witnesses === undefined)
  if (name === undefined || blind < 0) return settings
  const rule = 'a database with witness rows, by which any replica confirms a commit'
  throw new InvalidOptionsError(`resources[${blind}]`, rule, false, 'one with witness: false')
}

function checkResources(resources: unknown): readonly Resource<unknown>[] {
  if (!Array.isArray(resources) || resources.length === 0 || resources.length > RESOURCES_MAX) {
    throw new InvalidOptionsError('resources', `an array of 1 to ${RESOURCES_MAX} databases`, resources)
  }
  const names = new Set<unknown>()
  for (const [index, resource] of resources.entries()) {
    const name: unknown = (resource as Partial<Resource<unknown>> | null)?.name
    const isName = typeof name === 'string' && name.length <= JOINED_RESOURCE_CHARACTERS_MAX && RESOURCE_NAME.test(name)
    if (!isName || names.has(name)) {
      const rule = `a database with a unique name of 1 to ${JOINED_RESOURCE_CHARACTERS_MAX} characters of A-Z a-z 0-9 . _ -`
      throw new InvalidOptionsError(`resources[${index}]`, rule, name ?? resource)
    }
    if (resource.kind === 'mongodb')
      throw new InvalidOptionsError(
        `resources[${index}]`,
        'a SQL database, because a joined call must prepare',
        'mongodb',
      )
    names.add(name)
  }
  return resources
}
