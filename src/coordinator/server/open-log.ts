import { ByteWriter } from '../../base/index.ts'
import type { FleetLog } from '../../consensus/decision-log/index.ts'
import type { EtcdLogOptions } from '../../consensus/etcd/index.ts'
import { Replica, type ReplicaOptions, type ReplicaTuning } from '../../consensus/replica/index.ts'
import { parseEndpoint } from '../../protocol/wire/index.ts'
import type { ServerConfig } from '../config/index.ts'
import { encodeCommands } from '../ledger/index.ts'
import { type ChosenSeams, drawSeed } from './seams.ts'

type Given = Pick<ReplicaOptions, 'tls' | 'outside' | 'isBusy' | 'logger' | 'onFatal'>

/** With etcd's default timing the minimum lease is 2 s. One more second lets the lease survive an etcd election. */
const LEASE_SECONDS = 3
/**
 * etcd's store is small (2 GiB by default) and keeps deleted keys until it is compacted, so the log there stays short.
 */
const ETCD_LOG_BYTES_MAX = 16 * 1024 * 1024
const ETCD_LOG_BATCHES_MAX = 20_000

/** Opens the configured decision log: Raft or etcd. @throws the errors of `Replica.open` */
export async function openLog(config: ServerConfig, seams: ChosenSeams, given: Given): Promise<FleetLog> {
  const members = config.members.map(({ id, address }) => ({ nodeId: id, ...parseEndpoint(address) }))
  const shared = { nodeId: config.node, clusterId: config.cluster, members, clock: seams.clock, later: seams.later }
  if (config.log.kind === 'etcd') {
    const { EtcdLog } = await import('../../consensus/etcd/index.ts')
    return new EtcdLog({
      ...shared,
      ...etcdConnectionOf(config.log),
      ...etcdOptions(config),
      network: seams.network,
      fleetTls: given.tls,
      randomFill: seams.randomFill,
      logger: given.logger,
      guardPayload,
      onFatal: given.onFatal,
      onWritten: seams.logWritten,
    })
  }
  return await Replica.open({
    ...shared,
    join: config.join,
    directory: config.data,
    disk: seams.disk,
    network: seams.network,
    seed: drawSeed(seams),
    randomFill: seams.randomFill,
    options: { ...tuningOf(config), ...seams.tuning },
    tap: seams.tap,
    ...given,
  })
}

/** Encodes a guard record: earlier transactions that are missing in this log must not be presumed aborted. */
export function guardPayload(reason: string): Uint8Array {
  const writer = new ByteWriter()
  encodeCommands([{ kind: 'guard', beforeMs: Date.now(), reason }], writer)
  return writer.finish()
}

type Configured = Pick<
  EtcdLogOptions,
  'prefix' | 'leaseSeconds' | 'compacts' | 'snapshotBytes' | 'snapshotBatches' | 'address'
>

/** The members of etcd, and how to connect to them. */
export function etcdConnectionOf({
  endpoints = [],
  tls,
}: ServerConfig['log']): Pick<EtcdLogOptions, 'endpoints' | 'tls'> {
  return { endpoints, tls }
}

/** The prefix of this fleet's keys in etcd. */
export function etcdPrefixOf({ log, cluster }: Pick<ServerConfig, 'log' | 'cluster'>): string {
  return log.prefix ?? `/concordat/${cluster}/`
}

function etcdOptions(config: ServerConfig): Configured {
  const { log, node, members, listen, snapshots } = config
  const { leaseSeconds = LEASE_SECONDS, compact = true } = log
  return {
    prefix: etcdPrefixOf(config),
    leaseSeconds,
    compacts: compact,
    snapshotBytes: Math.min(snapshots.bytes, ETCD_LOG_BYTES_MAX),
    snapshotBatches: Math.min(snapshots.entries, ETCD_LOG_BATCHES_MAX),
    address: members.find(({ id }) => id === node)?.address ?? listen ?? '',
  }
}

function tuningOf({ raft, snapshots }: ServerConfig): Partial<ReplicaTuning> {
  const { segmentBytes: segmentBytesMax, ...timing } = raft
  const { bytes, entries, tailBytes, tailEntries } = snapshots
  return { ...timing, segmentBytesMax, snapshotBytes: bytes, snapshotEntries: entries, tailBytes, tailEntries }
}
