import { awake, option } from '../../base/index.ts'
import type { ConcordatOptions } from '../../client/index.ts'
import { ConnectedEndpoint } from '../endpoint/connected-endpoint.ts'
import { participantSeams } from '../seams.ts'
import { INSTANCE_OPTIONS, type InstanceOptions, type InstanceSeams } from './instance-options.ts'
import { openInstance, ServiceInstance } from './service-instance.ts'

/** Options of a service that connects to the coordinators. */
export interface ParticipantOptions<Sql = undefined> extends InstanceOptions<Sql> {
  /** `host:port` of some or all coordinators, as an array or a comma-separated string. The others are discovered. */
  readonly coordinators: ConcordatOptions['coordinators']
  /** TLS to the coordinators; mutual with `key` and `cert`. */
  readonly tls?: ConcordatOptions['tls']
  /** An access token, instead of a certificate; see `access` in the coordinators' configuration. */
  readonly token?: string
}

/** One instance of a service that takes part in transactions. Created by `participant`. */
export type Participant<Sql = undefined> = ServiceInstance<Sql>

/**
 * Makes a service take part in transactions. It connects to the coordinators and needs no open port. Any number of
 * instances can share a name, each with its own journal or all with one in the service's database. docs/guides/services.md
 * lists the rules for the handlers.
 *
 * @param seams only for the simulator
 * @throws InvalidOptionsError; WalLockedError while another process uses the journal; WalIdentityError if it belongs to
 * another cluster; JournalUnusableError if its tables are missing; other errors of the journal
 * @example
 * import { participant } from 'concordat/participant'
 * import { book, release, reserve } from './payments.js'
 *
 * const payments = await participant({
 *   name: 'payments',
 *   coordinators: ['10.0.0.1:7400'],
 *   cluster: 'trips',
 *   journal: './payments-journal',
 *   prepare: ({ gid }) => reserve(gid),
 *   commit: ({ gid }) => book(gid),
 *   abort: ({ gid }) => release(gid),
 * })
 */
export function participant<Sql = undefined>(
  options: ParticipantOptions<Sql>,
  seams: Partial<InstanceSeams> = {},
): Promise<Participant<Sql>> {
  return awake(seams.clock, async () => {
    const [machine, checked] = [participantSeams(seams), checkOptions(options)]
    const endpoint = new ConnectedEndpoint({ ...options, cluster: checked.cluster, logger: checked.logger }, machine)
    const opened = await openInstance(options, checked, false, machine)
    endpoint.start(opened.manager)
    void opened.failed.then(() => endpoint.disconnect())
    return new ServiceInstance<Sql>(opened, endpoint)
  })
}

const checkOptions = option.object({
  ...INSTANCE_OPTIONS,
  coordinators: option.passedOn(),
  tls: option.passedOn(),
  token: option.passedOn(),
} satisfies option.ChecksOf<ParticipantOptions>)
