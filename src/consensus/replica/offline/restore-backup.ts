import { type Clock, type NodeId, systemClock } from '../../../base/index.ts'
import { NO_TERM, type SnapshotPosition } from '../../../protocol/index.ts'
import type { Endpoint } from '../../../protocol/wire/index.ts'
import { type Disk, makeLog, WalNotEmptyError } from '../../../wal/index.ts'
import type { SnapshotHeader } from '../../decision-log/index.ts'
import { MemberList } from '../../decision-log/index.ts'
import { openSnapshots } from '../snapshots/snapshot-store.ts'
import { encodeEntries, encodeRaftRecord, RaftRecordType } from '../storage/records.ts'
import { BackupReader } from './backup-reader.ts'
import { RecoveryRefusedError } from './errors.ts'
import { aloneConfiguration, forcedWrite, usedNodeIds } from './forced-entries.ts'
import { inspect } from './inspect.ts'
import { lockedDisk } from './read-only-disk.ts'

export interface RestoreOptions {
  readonly disk: Disk
  readonly file: string
  /** Missing or empty. */
  readonly directory: string
  readonly nodeId: NodeId
  readonly endpoint: Endpoint
  /** No node of the group that made the backup will ever run again, so its ids may be used again. */
  readonly isOldFleetDestroyed: boolean
  /** Commands for the state machine, applied after the backup. */
  readonly payloads: readonly Uint8Array[]
  /** Stored in the replicated log. */
  readonly reason: string
  readonly clock?: Clock
}

export interface Restored {
  readonly backup: SnapshotHeader
  readonly retired: readonly NodeId[]
}

/**
 * Makes the directory of one node from a backup. The node is the only member of its group; others are added afterwards.
 *
 * Only one node is restored. If several were restored separately, they could come from different backups, or one could
 * be restored again after the group has continued; then it would have forgotten its promises. Nodes that join get
 * everything from the first one.
 *
 * The snapshot is written first. Then the log is created in one step, with all records that it needs to begin there. A
 * crash leaves a directory without a log, with which no node starts.
 *
 * @throws WalNotEmptyError, WalLockedError, BackupDamagedError, SnapshotVersionError, RecoveryRefusedError
 */
export async function restoreBackup(options: RestoreOptions): Promise<Restored> {
  const { disk, directory, file } = options
  const reading = await BackupReader.open(disk, file)
  try {
    const retired = retiredFor(reading.header, options)
    await disk.makeDirectory(directory)
    const release = await disk.lock(directory)
    try {
      await refuseUnlessEmpty(disk, directory)
      await write({ ...options, disk: lockedDisk(disk) }, reading, retired)
      await inspect(disk, directory, options.clock)
    } finally {
      await release()
    }
    return { backup: reading.header, retired }
  } finally {
    await reading.close()
  }
}

function retiredFor(
  { configuration, position }: SnapshotHeader,
  { nodeId, isOldFleetDestroyed }: RestoreOptions,
): readonly NodeId[] {
  if (isOldFleetDestroyed) return []
  const ids = usedNodeIds(MemberList.from({ ...configuration, index: position.index }))
  if (!ids.includes(nodeId)) return ids
  throw new RecoveryRefusedError(
    `Node id ${nodeId} belongs to the fleet that made the backup, and that node may still exist. Choose an id that was never used, or say that the old fleet is destroyed for good.`,
  )
}

async function refuseUnlessEmpty(disk: Disk, directory: string): Promise<void> {
  const foreignFile = (await disk.list(directory)).find((name) => !/^(lock\..*|lost\+found)$/.test(name))
  if (foreignFile !== undefined) throw new WalNotEmptyError(directory, foreignFile)
}

async function write(options: RestoreOptions, reading: BackupReader, retired: readonly NodeId[]): Promise<void> {
  const { disk, directory, nodeId, endpoint, clock = systemClock, payloads, reason } = options
  const { clusterId, position } = reading.header
  const store = await openSnapshots({ disk, directory, clusterId, clock })
  const header = { ...reading.header, configuration: aloneConfiguration(nodeId, endpoint, retired, reason) }
  await store.take(header, reading, async () => {})
  await makeLog({
    disk,
    directory,
    identity: { clusterId, nodeId },
    firstRecords: recordsFor(nodeId, position, payloads),
  })
}

function recordsFor(nodeId: NodeId, position: SnapshotPosition, payloads: readonly Uint8Array[]) {
  const { hardState, entries } = forcedWrite(nodeId, position, NO_TERM, undefined, payloads)
  return [
    encodeRaftRecord('base', { position, discard: true }),
    encodeRaftRecord('hardState', hardState),
    ...(entries.length === 0
      ? []
      : [{ type: RaftRecordType.entries, payload: encodeEntries(entries, 0, entries.length) }]),
  ]
}
