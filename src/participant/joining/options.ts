import { InvalidOptionsError, type Logger, option, silentLogger } from '../../base/index.ts'
import type { ConcordatOptions } from '../../client/index.ts'
import type { Resource } from '../../databases/sql/index.ts'
import { JOINED_RESOURCE_CHARACTERS_MAX } from '../../protocol/index.ts'

/** Options of `joining`. */
export interface JoiningOptions extends Pick<ConcordatOptions, 'strict' | 'interceptRejections'> {
  /** `host:port` of some or all coordinators, as an array or a comma-separated string. The others are discovered. */
  readonly coordinators: ConcordatOptions['coordinators']
  /** The fleet's cluster id. Calls inside transactions of another fleet are refused. */
  readonly cluster: string
  /**
   * The databases that handlers may enlist, 1 to 16. Use the names of the coordinators' configuration, so that the
   * resolver can settle branches that this process leaves behind; at most 44 characters of `A-Z a-z 0-9 . _ -`.
   */
  readonly resources: readonly Resource<unknown>[]
  /** TLS to the coordinators; mutual with `key` and `cert`. */
  readonly tls?: ConcordatOptions['tls']
  /** An access token, instead of a certificate; see `access` in the coordinators' configuration. */
  readonly token?: string
  /** How long a caller's transaction may hold sessions and locks here, in ms, 1 to 86,400,000. Default 60,000. */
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
export const JOINING_DEFAULTS = {
  timeoutMaxMs: 60_000,
  openMax: 1_000,
  closeTimeoutMs: 10_000,
  /** A PREPARE may arrive this long after the deadline, because the commit request may come at the last moment. */
  slackMs: 6_000,
} as const

const DAY_MS = 86_400_000
const RESOURCES_MAX = 16
const RESOURCE_NAME = /^[A-Za-z0-9._-]+$/

/** @throws InvalidOptionsError */
export const checkJoiningOptions = option.object({
  coordinators: option.passedOn(),
  cluster: option.ownCluster,
  resources: checkResources,
  strict: option.strict,
  interceptRejections: option.withDefault(option.flag, true),
  tls: option.passedOn(),
  token: option.passedOn(),
  timeoutMaxMs: option.withDefault(option.whole(1, DAY_MS), JOINING_DEFAULTS.timeoutMaxMs),
  openMax: option.withDefault(option.whole(1, 100_000), JOINING_DEFAULTS.openMax),
  closeTimeoutMs: option.withDefault(option.whole(1, DAY_MS), JOINING_DEFAULTS.closeTimeoutMs),
  logger: option.logger(silentLogger),
} satisfies option.ChecksOf<JoiningOptions>)

function checkResources(resources: unknown): void {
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
}
