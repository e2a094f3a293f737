import {
  type Address,
  InvalidOptionsError,
  isLoopback,
  type Logger,
  option,
  parseAddress,
  silentLogger,
} from '../../base/index.ts'
import type { ConcordatOptions } from '../../client/index.ts'
import type { KvStore } from '../../databases/kv/index.ts'
import {
  KV_ENGINE_LIMITS,
  KV_LISTENER_LIMITS,
  type KvListenerLimits,
  type KvOptions,
  type Rule,
} from '../../databases/kv/index.ts'
import type { ParticipantSeams } from '../seams.ts'

/** Limits of one key-value store. */
export interface KeyValueLimits
  extends Pick<KvOptions, 'lockTimeoutMs' | 'branchBytesMax' | 'openBytesMax' | 'checkpointBytes'>,
    Partial<Pick<KvListenerLimits, 'branchesMax' | 'callsMax' | 'callBytesMax'>> {}

/** Options of a key-value store. */
export interface KeyValueParticipantOptions {
  /** The name with which applications enlist it, unique in the fleet. 1 to 64 characters of `A-Z a-z 0-9 . _ -`. */
  readonly name: string
  /** `host:port` of some or all coordinators, as an array or a comma-separated string. The others are discovered. */
  readonly coordinators: ConcordatOptions['coordinators']
  /** The fleet's cluster id. The data belongs to it. */
  readonly cluster: string
  /** Its own directory for log and data, on a durable disk, the same after each restart. */
  readonly data: string
  /** `host:port` for applications; without `tls.ca` on loopback only. Default: no port, only `store` in this process. */
  readonly listen?: string
  /** TLS to the coordinators and on its own port; mutual with `ca`. */
  readonly tls?: ConcordatOptions['tls']
  /** An access token, instead of a certificate; see `access` in the coordinators' configuration. */
  readonly token?: string
  /** Constraints on the data after every transaction. Unique rules can't change once the data exists. */
  readonly rules?: readonly Rule[]
  readonly limits?: KeyValueLimits
  /**
   * How long to remember outcomes, in ms, to answer repeated messages. Older transactions that arrive here for the
   * first time are refused. Default 3,600,000 (one hour).
   */
  readonly keepMs?: number
  /** Receives problems that no call can report. Default: no logging. */
  readonly logger?: Logger
}

/** See ParticipantSeams. @internal */
export interface KeyValueSeams extends ParticipantSeams {
  /** Replaces LMDB as the store of committed data. */
  readonly openStore?: (directory: string) => Promise<KvStore>
  /** Size of the log's files. */
  readonly segmentBytesMax?: number
}

/** The defaults of the options, and of the configuration file. */
export const KV_DEFAULTS = { ...KV_ENGINE_LIMITS, ...KV_LISTENER_LIMITS, keepMs: 3_600_000 }

function positive(name: keyof typeof KV_DEFAULTS): option.Check<number> {
  return option.withDefault(option.whole(1, Number.POSITIVE_INFINITY, 'a whole number above 0'), KV_DEFAULTS[name])
}

const limits = option.object({
  lockTimeoutMs: positive('lockTimeoutMs'),
  branchBytesMax: positive('branchBytesMax'),
  openBytesMax: positive('openBytesMax'),
  checkpointBytes: positive('checkpointBytes'),
  branchesMax: positive('branchesMax'),
  callsMax: positive('callsMax'),
  callBytesMax: positive('callBytesMax'),
} satisfies option.ChecksOf<KeyValueLimits>)

const storeOptions = option.object({
  name: option.participantName,
  coordinators: option.passedOn(),
  cluster: option.ownCluster,
  data: option.directory,
  listen: option.passedOn<string | undefined>(),
  tls: option.passedOn<ConcordatOptions['tls']>(),
  token: option.passedOn(),
  rules: option.withDefault(option.passedOn<readonly Rule[]>(), []),
  limits: option.withDefault(limits, limits({})),
  keepMs: positive('keepMs'),
  logger: option.logger(silentLogger),
} satisfies option.ChecksOf<KeyValueParticipantOptions>)

/** The options with their defaults. */
export type CheckedKeyValueOptions = Omit<ReturnType<typeof storeOptions>, 'listen'> & {
  readonly listen: Address | undefined
}

/** @throws InvalidOptionsError that names the key and what was expected */
export function checkKeyValueOptions(options: KeyValueParticipantOptions): CheckedKeyValueOptions {
  const { listen, ...checked } = storeOptions(options)
  return {
    ...checked,
    listen: listen === undefined ? undefined : listenEndpoint(listen, checked.tls?.ca !== undefined),
  }
}

/** Parses and checks `listen`. @throws InvalidOptionsError */
function listenEndpoint(listen: string, hasMutualTls: boolean): Address {
  // Port 0 means any free port.
  const isAnyPort = /:0$/.test(listen)
  const endpoint = parseAddress(isAnyPort ? listen.replace(/:0$/, ':1') : listen)
  if (endpoint === undefined)
    throw new InvalidOptionsError('listen', '"host:port", for example "127.0.0.1:7500"', listen)
  if (!hasMutualTls && !isLoopback(endpoint.host)) {
    throw new InvalidOptionsError(
      'listen',
      'a loopback address, because without tls.ca every client that reaches the port can change the data',
      listen,
    )
  }
  return { host: endpoint.host, port: isAnyPort ? 0 : endpoint.port }
}
