import { assert, type Clock, systemClock } from '../../../base/index.ts'
import { type Entry, type LogIndex, NO_INDEX, NO_TERM } from '../../../protocol/index.ts'
import type { Endpoint } from '../../../protocol/wire/index.ts'
import { type Disk, setAsideDamagedLog, surveyLog, UNFINISHED, WalDamagedError } from '../../../wal/index.ts'
import { EMPTY_POSITION } from '../../decision-log/index.ts'
import type { ConfigurationData, WriteEffect, WriteId } from '../../raft/index.ts'
import type { EntryIndex } from '../storage/entry-index.ts'
import { EntryLoad } from '../storage/entry-load.ts'
import { RaftStorage } from '../storage/raft-storage.ts'
import { lostLogRecords, type PeerRecord } from '../storage/records.ts'
import { RecoveryRefusedError } from './errors.ts'
import { aloneConfiguration, forcedWrite, usedNodeIds } from './forced-entries.ts'
import { type DirectoryReport, type Inspection, inspect } from './inspect.ts'
import { lockedDisk } from './read-only-disk.ts'
import { beginRecovery, begunFrom, copyForRecovery, endRecovery } from './recovery-copy.ts'

export interface ForceOptions {
  readonly disk: Disk
  readonly directory: string
  /** This node's address for new members, if the directory does not contain it. */
  readonly endpoint: Endpoint | undefined
  /** Commands for the state machine, appended after the change. */
  readonly payloads: readonly Uint8Array[]
  /** Stored in the replicated log. */
  readonly reason: string
  readonly clock?: Clock
  /** Runs a task later in the event loop. Default setImmediate. */
  readonly later?: (task: () => void) => void
  /** The size of one segment file. Default: the write-ahead log's default. */
  readonly segmentBytesMax?: number
}

export interface Forced {
  readonly before: DirectoryReport
  readonly after: DirectoryReport
  /** The copy of the directory before the recovery. */
  readonly copy: string
}

/**
 * Makes the node of this directory the only member of its group, after the majority was lost for good.
 *
 * All readable entries of its log become committed, whatever the lost majority did. A decision that only the lost nodes
 * had is gone. All other ids are retired, so that none of the lost nodes can take part again.
 *
 * 1. The directory is copied. If the log is intact, the recovery only appends to it.
 * 2. A damaged log is replaced. First a durable marker file makes the copy authoritative (recovery-copy.ts).
 * 3. The damaged log is set aside, and a new one is created with the lost-log mark.
 * 4. The readable entries of the copy are written into the fresh log, followed by the entry that makes this node the
 *    only member.
 * 5. When all this is verified, the marker of step 2 is removed.
 *
 * A crash or failure at any step leaves either the original directory, or the finished one, or one with which no node
 * starts. In the last case another run continues from the copy. So no entry that was readable at the beginning is lost.
 *
 * @throws WalLockedError while the node runs, RecoveryRefusedError, and disk errors
 */
export async function forceNewCluster(options: ForceOptions): Promise<Forced> {
  const { disk, directory, clock, later } = options
  const release = await disk.lock(directory)
  try {
    const begun = await begunFrom(disk, directory)
    const inspection = await inspect(disk, begun ?? directory, clock, later)
    const before = { ...inspection.report, begunFrom: begun }
    const configuration = configurationFor(before, options)
    const copy = begun ?? (await copyForRecovery(disk, directory))
    const replaces = begun !== undefined || before.logDamage !== undefined
    // Written again even if it exists: an earlier run's marker may not be durable yet.
    if (replaces) await beginRecovery(disk, directory, copy)
    await rewrite({ ...options, disk: lockedDisk(disk) }, inspection, configuration, replaces ? copy : undefined)
    const { report: after } = await inspect(disk, directory, clock, later)
    assert(after.logDamage === undefined && !after.doubtful, 'a recovered log is neither damaged nor marked as lost')
    assert(after.members.nodeIds.join() === String(after.nodeId), 'a recovered node is the only member')
    assert(after.last.index > before.last.index, 'a recovered log has all readable entries')
    assert(after.committed === after.last.index, 'a recovered log is committed to its end')
    if (replaces) await endRecovery(disk, directory)
    return { before, after, copy }
  } finally {
    await release()
  }
}

/** @throws RecoveryRefusedError when this directory cannot be recovered */
export function checkRecoverable(report: DirectoryReport): void {
  const { lacks, members, nodeId, last } = report
  if (lacks !== undefined) {
    throw new RecoveryRefusedError(
      `The log begins after entry ${lacks.index}, and no readable snapshot reaches that far, so there is no state to continue from. Use another node's directory, or restore a backup.`,
    )
  }
  if (last.index === NO_INDEX) throw new RecoveryRefusedError('No entry of the log is readable. Restore a backup.')
  if (members.isRetired(nodeId)) {
    throw new RecoveryRefusedError(
      `Node ${nodeId} was removed from the group earlier, so its log is outdated. Use another node's directory, or restore a backup.`,
    )
  }
}

function configurationFor(report: DirectoryReport, { endpoint, reason }: ForceOptions): ConfigurationData {
  checkRecoverable(report)
  const { nodeId, members, peers } = report
  const reached = endpoint ?? members.details.get(nodeId)
  if (reached === undefined) {
    throw new RecoveryRefusedError(
      `The directory does not contain the address of node ${nodeId}; give it with --address host:port.`,
    )
  }
  const { host, port } = reached
  return aloneConfiguration(nodeId, { host, port }, [...usedNodeIds(members), ...peers], reason)
}

/** @param copy the copy from which a damaged log is replaced; undefined if the log is intact and continues */
async function rewrite(
  options: ForceOptions,
  { report, log }: Inspection,
  configuration: ConfigurationData,
  copy: string | undefined,
): Promise<void> {
  if (copy !== undefined) await setAside(options, report, log.bootstrap)
  const { clusterId, nodeId, last } = report
  const { promise: failed, reject: fail } = Promise.withResolvers<never>()
  failed.catch(() => undefined)
  const { disk, directory, clock = systemClock } = options
  const mayRebuild = report.doubtful || copy !== undefined
  const storage = await RaftStorage.open({
    disk,
    directory,
    clusterId,
    nodeId,
    segmentBytesMax: options.segmentBytesMax,
    clock,
    later: options.later,
    mayRebuild,
    onFailure: fail,
  })
  try {
    const append = (write: Pick<WriteEffect, 'hardState' | 'entries'>, peers: readonly PeerRecord[] = []) =>
      storage.append([{ kind: 'write', writeId: 1 as WriteId, term: NO_TERM, unlocks: [], ...write }], peers, () => {})
    if (copy !== undefined) {
      const read = await readAgain(disk, copy, log.entryIndex, storage.base.index, last.index, (entries) =>
        append({ hardState: undefined, entries }),
      )
      assert(read === last.index, 'the copy still has all entries that were readable at first')
    }
    const forced = forcedWrite(nodeId, last, report.term, configuration, options.payloads)
    append(forced, boundedPeers(storage, last.index))
    // The mark is removed in the same batch or a later one. Until then the node knows that its log is incomplete.
    if (mayRebuild) storage.clearLostLog()
    await Promise.race([storage.flushed(), failed])
  } finally {
    await storage.close()
  }
}

/**
 * Lowers the records of peers that acknowledged entries which are lost here: the new entries at these indexes are
 * different ones.
 */
function boundedPeers({ peers }: RaftStorage, last: LogIndex): readonly PeerRecord[] {
  const ahead = [...peers.values()].filter(({ acknowledged }) => acknowledged > last)
  return ahead.map((peer) => ({ ...peer, acknowledged: last }))
}

/** Replaces the log by a new one that has the lost-log mark and no entries. */
async function setAside(
  { disk, directory, segmentBytesMax }: ForceOptions,
  { clusterId, nodeId, snapshot, last, term }: DirectoryReport,
  bootstrap: ConfigurationData | undefined,
): Promise<void> {
  const position = snapshot?.header.position ?? EMPTY_POSITION
  const currentTerm = last.term > term ? last.term : term
  const hardState = { currentTerm, votedFor: undefined, commitIndex: position.index }
  const firstRecords = lostLogRecords(hardState, position, [], bootstrap)
  const damage = new WalDamagedError(`${directory}/${UNFINISHED}`, 0, 'its log is being replaced')
  await setAsideDamagedLog({ disk, directory, identity: { clusterId, nodeId }, firstRecords, segmentBytesMax }, damage)
}

/**
 * Passes on the entries `base + 1`…`last` of the log in `directory`, in order. Skips records that were discarded or
 * overwritten later (Raft §5.3).
 *
 * @param entryIndex the index of the same log, from an earlier read
 * @returns the last entry passed on, or `base`
 */
async function readAgain(
  disk: Disk,
  directory: string,
  entryIndex: EntryIndex,
  base: LogIndex,
  last: LogIndex,
  append: (entries: readonly Entry[]) => void,
): Promise<LogIndex> {
  const from = (base + 1) as LogIndex
  const row = entryIndex.rowOf(from)
  if (row === undefined) return base
  let read = base
  const load = new EntryLoad(entryIndex, row, from, last, Number.POSITIVE_INFINITY)
  await surveyLog(disk, directory, (record) => {
    load.visit(record)
    // Copied, because the read buffer is reused before the log has written the entries.
    const entries = load.entries.splice(0).map((entry) => ({ ...entry, data: Uint8Array.from(entry.data) }))
    if (entries.length === 0) return
    append(entries)
    read = entries.at(-1)!.index
  })
  return read
}
