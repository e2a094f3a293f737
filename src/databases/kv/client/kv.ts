import { type Clock, option, parseAddress, toError } from '../../../base/index.ts'
import type { Network, TlsOptions } from '../../../protocol/wire/index.ts'
import { KvInvalidError } from '../engine/errors.ts'
import { KeyValueStore } from './key-value-store.ts'
import { RemoteChannel } from './remote-channel.ts'

/** How to reach a key-value store. */
export interface KvClientOptions {
  /** Its name, as in its configuration. 1 to 64 characters of `A-Z a-z 0-9 . _ -`. */
  readonly name: string
  /** Its `host:port`. */
  readonly address: string
  /** TLS options; mutual with `key` and `cert`. */
  readonly tls?: TlsOptions
  /** The cluster id of its fleet. If set, participants of other clusters are refused. */
  readonly cluster?: string
  /** Timeout of calls outside of transactions, in ms, 1 to 86,400,000. Default 15,000. */
  readonly timeoutMs?: number
}

/** What the simulator replaces. @internal */
export interface KvClientSeams {
  readonly clock?: Clock
  readonly network?: Network
  /** From 0 to below 1: jitter only. */
  readonly random?: () => number
  readonly randomFill?: (bytes: Uint8Array) => void
}

const checkOptions = option.object({
  name: option.participantName,
  address: option.parsed('"host:port" with a port from 1 to 65535, for example "10.0.0.5:7500"', parseAddress),
  tls: option.optional(
    option.rule<TlsOptions>('an object with ca, cert, key …', (tls) => typeof tls === 'object' && tls !== null),
  ),
  cluster: option.optional(option.clusterId('1 to 12 letters, digits or hyphens, for example "trips"')),
  timeoutMs: option.withDefault(option.milliseconds(1, 86_400_000), 15_000),
} satisfies option.ChecksOf<KvClientOptions>)

/**
 * Creates the client of a key-value store. Create one per process and share it. It connects on first use.
 *
 * @param seams only for the simulator
 * @throws KvInvalidError for a wrong option
 * @example
 * import { kv } from 'concordat/kv'
 *
 * const accounts = kv({ name: 'accounts', address: '10.0.0.5:7500' })
 * await concordat.transaction(async () => {
 *   await accounts.add('account/ann', -40)
 *   await flights.query('insert into seats values ($1, $2)', [7, 'Ann'])
 * })
 * // Outside a transaction, each call commits by itself.
 * const balance = await accounts.get('account/ann')
 */
export function kv(options: KvClientOptions, seams: KvClientSeams = {}): KeyValueStore {
  const { name, address, tls, cluster: clusterId, timeoutMs } = checked(options)
  const channel = new RemoteChannel({ ...seams, name, ...address, tls, clusterId })
  return new KeyValueStore({ ...seams, name, address: options.address, channel, timeoutMs })
}

function checked(options: KvClientOptions): ReturnType<typeof checkOptions> {
  try {
    return checkOptions(options)
  } catch (cause) {
    throw new KvInvalidError(toError(cause).message.replace(' must be ', ' of kv() must be '), { cause })
  }
}
