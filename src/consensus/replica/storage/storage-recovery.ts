import type { Clock, ClusterId, NodeId } from '../../../base/index.ts'
import type { SnapshotPosition, Term } from '../../../protocol/index.ts'
import type { Disk } from '../../../wal/index.ts'
import {
  type Position,
  setAsideDamagedLog,
  Wal,
  WalDamagedError,
  type WalRecord,
  WalSetAsideError,
} from '../../../wal/index.ts'
import { SnapshotDamagedError } from '../../decision-log/index.ts'
import type { ConfigurationData } from '../../raft/index.ts'
import { type HardState, type RecoveredState, votersOf } from '../../raft/index.ts'
import { openSnapshots, type SnapshotStore, takenName } from '../snapshots/snapshot-store.ts'
import { readMembers } from './readable-members.ts'
import { encodeRaftRecord, lostLogRecords } from './records.ts'
import { RecoveredRaftLog } from './recovered-log.ts'

export interface RaftStorageOptions {
  readonly disk: Disk
  readonly directory: string
  readonly clusterId: ClusterId
  readonly nodeId: NodeId
  /** The size of one segment file. */
  readonly segmentBytesMax: number | undefined
  readonly clock: Clock
  /** 16 random bytes for the id of a new directory. Default: the system's secure generator. */
  readonly random?: () => Uint8Array
  /** Called once, when a write or sync fails. Nothing becomes durable afterwards. */
  readonly onFailure: (error: Error) => void
  /**
   * The first configuration of a fresh log. It is stored, so later edits of the configuration file do not change the
   * members.
   */
  readonly bootstrap?: ConfigurationData
  /**
   * Whether other nodes can be reached, so that they can rebuild this node when damage destroys a part of its log or
   * state. Without them the node refuses to start. The directory says whether there are other nodes.
   */
  readonly mayRebuild?: boolean
  /** Whether there are other nodes, if a damaged directory does not say. Default true. */
  readonly hasOthers?: boolean
  /** Runs a task later in the event loop. Default setImmediate. */
  readonly later?: ((task: () => void) => void) | undefined
}

/** The recovered and consistent content of the disk. */
export interface RecoveredStorage {
  readonly wal: Wal
  readonly log: RecoveredRaftLog
  readonly state: RecoveredState
  readonly snapshots: SnapshotStore
  readonly damage: Error | undefined
}

/**
 * Opens the log and the snapshots, and decides how the node starts:
 *
 * | log | newest valid snapshot | the node |
 * |---|---|---|
 * | begins at its first entry | none, or within the log | continues; replays the entries after the snapshot |
 * | begins after a base | at or after the base, within the log | the same |
 * | ends before the snapshot, or conflicts | any | restarts its log after the snapshot (interrupted installation) |
 * | begins after a base | none, or before the base | lost a part of its state: starts with the lost-log mark |
 * | damaged | any, or none | lost votes or entries: sets the log aside, and starts with the lost-log mark |
 *
 * A node with a lost log keeps what is still valid (terms, peers, the snapshot). Its first write is the lost-log mark,
 * so no crash leaves a directory that has lost something without a record of it. Without other nodes the loss cannot be
 * repaired, and setting the files aside would only hide them from the operator who recovers the node by hand. So such a
 * node refuses to start and changes nothing.
 */
export async function recoverStorage(options: RaftStorageOptions): Promise<RecoveredStorage> {
  const log = new RecoveredRaftLog()
  try {
    return await open(options, log)
  } catch (error) {
    if (!(error instanceof WalDamagedError) || options.mayRebuild !== true) throw error
    const snapshots = await openSnapshots(options)
    if (!(await hasOthers(options, snapshots))) throw error
    const movedTo = await setAside(options, log, snapshots, error)
    return { ...(await open(options, new RecoveredRaftLog())), damage: new WalSetAsideError(error, movedTo) }
  }
}

/**
 * Whether other nodes exist that can rebuild this one. The directory is newer than the configuration file, which may
 * still name removed nodes, or not yet name those that were added later.
 */
async function hasOthers(options: RaftStorageOptions, snapshots: SnapshotStore): Promise<boolean> {
  const { disk, directory, nodeId } = options
  const { configuration, isAwaitingRebuild } = await readMembers(disk, directory, snapshots)
  // The node was already waiting to be rebuilt, and its directory contains nothing of value.
  if (isAwaitingRebuild) return true
  if (configuration === undefined) return options.hasOthers ?? true
  return votersOf(configuration).some((voter) => voter !== nodeId)
}

async function open(options: RaftStorageOptions, log: RecoveredRaftLog): Promise<RecoveredStorage> {
  const wal = await openWal(options, log)
  try {
    const snapshots = await openSnapshots(options)
    const damage = await completeLog(options, wal, log, snapshots)
    const recovery = log.finish(snapshots.position)
    if (recovery.kind === 'lacking') throw lost(snapshots, recovery.base)
    return { wal, log, state: recovery.state, snapshots, damage }
  } catch (error) {
    await wal.close()
    throw error
  }
}

function openWal(options: RaftStorageOptions, log: RecoveredRaftLog): Promise<Wal> {
  const { disk, directory, segmentBytesMax, clock, random } = options
  return Wal.open({
    disk,
    directory,
    identity: identityOf(options),
    segmentBytesMax,
    clock,
    random,
    // All records of a turn already arrive in one append.
    defer: queueMicrotask,
    onFailure: options.onFailure,
    onRecord: (record) => log.add(record),
  })
}

function identityOf({ clusterId, nodeId }: RaftStorageOptions) {
  return { clusterId, nodeId }
}

/** Writes the records that must be on disk before anything else happens, and adds them to `log`. */
async function completeLog(
  options: RaftStorageOptions,
  wal: Wal,
  log: RecoveredRaftLog,
  snapshots: SnapshotStore,
): Promise<Error | undefined> {
  if (log.isBlank && options.bootstrap !== undefined) {
    await write(wal, log, [encodeRaftRecord('bootstrap', options.bootstrap)])
  }
  const { position } = snapshots
  const base = encodeRaftRecord('base', { position, discard: true })
  const recovery = log.finish(position)
  if (recovery.kind === 'whole') {
    if (recovery.beginsAnew) await write(wal, log, [base])
    return undefined
  }
  const damage = lost(snapshots, recovery.base)
  if (options.mayRebuild !== true || !(await hasOthers(options, snapshots))) throw damage
  await write(wal, log, [encodeRaftRecord('doubt', true), base])
  return damage
}

/** Durably appends records, and adds them to `log`. */
async function write(wal: Wal, log: RecoveredRaftLog, records: readonly WalRecord[]) {
  const positions = await new Promise<readonly Position[]>((resolve, reject) => {
    const appended = wal.append(records, () => resolve(appended), reject)
  })
  for (const [at, record] of records.entries()) log.add({ ...record, position: positions[at]! })
}

function lost(snapshots: SnapshotStore, base: SnapshotPosition): SnapshotDamagedError {
  const damaged = snapshots.damaged.find(({ position }) => position.index >= base.index)
  return damaged?.error ?? new SnapshotDamagedError(snapshots.pathOf(takenName(base)), 'the file is missing')
}

/**
 * Replaces the damaged log by a fresh one that keeps what is still valid and has the lost-log mark.
 *
 * @returns the directory of the damaged files
 */
async function setAside(
  options: RaftStorageOptions,
  log: RecoveredRaftLog,
  snapshots: SnapshotStore,
  damage: WalDamagedError,
): Promise<string> {
  const { disk, directory, segmentBytesMax, random } = options
  const { position } = snapshots
  const hardState = atLeast(log.hardState, position.term)
  const firstRecords = lostLogRecords(hardState, position, [...log.peers.values()], log.bootstrap ?? options.bootstrap)
  const { movedTo } = await setAsideDamagedLog(
    { disk, directory, identity: identityOf(options), segmentBytesMax, random, firstRecords },
    damage,
  )
  return movedTo
}

/** The snapshot may have a higher term than the part of the log that was readable. */
function atLeast(hardState: HardState, term: Term): HardState {
  return hardState.currentTerm >= term ? hardState : { ...hardState, currentTerm: term, votedFor: undefined }
}
