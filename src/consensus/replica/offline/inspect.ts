import { type Clock, type ClusterId, type ConcordatError, type NodeId, systemClock } from '../../../base/index.ts'
import type { LogIndex, SnapshotPosition, Term } from '../../../protocol/index.ts'
import { type Disk, surveyLog, type WalDamagedError } from '../../../wal/index.ts'
import { EMPTY_POSITION, MemberList } from '../../decision-log/index.ts'
import type { RecoveredState } from '../../raft/index.ts'
import { openSnapshots, type StoredSnapshot } from '../snapshots/snapshot-store.ts'
import { LoggedConfigurations } from '../storage/logged-configurations.ts'
import { RecoveredRaftLog } from '../storage/recovered-log.ts'
import { RecoveryRefusedError } from './errors.ts'
import { readOnlyDisk } from './read-only-disk.ts'
import { begunFrom } from './recovery-copy.ts'

/** The content of a stopped node's directory. */
export interface DirectoryReport {
  readonly clusterId: ClusterId
  readonly nodeId: NodeId
  readonly storeId: string
  readonly term: Term
  /** The last readable entry. */
  readonly last: SnapshotPosition
  /**
   * The highest entry that is certainly committed. Later ones may be committed too, because a node learns of commits
   * later than of entries. Entries after `last`, up to this one, are lost here.
   */
  readonly committed: LogIndex
  readonly snapshot: Pick<StoredSnapshot, 'header' | 'fileBytes'> | undefined
  /** The members at the last entry. */
  readonly members: MemberList
  /** All nodes that it ever connected to. */
  readonly peers: readonly NodeId[]
  /** The directory has the lost-log mark: the node lost a part of its log earlier, and has not been rebuilt. */
  readonly doubtful: boolean
  /** The damage that prevents the log from being opened. */
  readonly logDamage: WalDamagedError | undefined
  /** The errors of damaged snapshots. */
  readonly snapshotDamage: readonly ConcordatError[]
  /**
   * Set when there is no state to continue from: the log begins after this entry, and no valid snapshot reaches that
   * far.
   */
  readonly lacks: SnapshotPosition | undefined
  /**
   * Set when a recovery of the directory has not ended: the path of the copy that it made first, which this report
   * describes.
   */
  readonly begunFrom: string | undefined
}

/** A report with the data from which it was made. */
export interface Inspection {
  readonly report: DirectoryReport
  readonly log: RecoveredRaftLog
}

/**
 * Reads a data directory without changing it. The caller must hold its lock.
 *
 * @throws RecoveryRefusedError when it is not a data directory; ReplicaLogMalformedError, SnapshotVersionError,
 * WalVersionError
 */
export async function inspect(
  disk: Disk,
  directory: string,
  clock: Clock = systemClock,
  later?: (task: () => void) => void,
): Promise<Inspection> {
  const readOnly = readOnlyDisk(disk)
  const log = new RecoveredRaftLog()
  const configurations = new LoggedConfigurations()
  const survey = await surveyLog(readOnly, directory, (record) => {
    log.add(record)
    configurations.add(record)
  })
  if (survey === undefined) throw new RecoveryRefusedError(`${directory} contains no log with a readable owner.`)
  const { clusterId, nodeId } = survey.identity
  const store = await openSnapshots({ disk: readOnly, directory, clusterId, clock, later })
  const { newest: snapshot, position } = store
  const recovery = log.finish(position, survey.damage !== undefined)
  const isWhole = recovery.kind === 'whole'
  const last = isWhole ? lastOf(recovery.state) : EMPTY_POSITION
  const began = snapshot?.header.configuration ?? log.bootstrap
  const first = began === undefined ? MemberList.empty() : MemberList.from({ ...began, index: position.index })
  const changes = configurations.after(position.index).filter(({ index }) => index <= last.index)
  // A node that lost a part of its log still knows what others acknowledged.
  const acknowledged = [...log.peers.values()].map((peer) => peer.acknowledged)
  const report: DirectoryReport = {
    clusterId,
    nodeId,
    storeId: survey.storeId,
    // The record of its newest term may be after the damage.
    term: Math.max(log.hardState.currentTerm, last.term) as Term,
    last,
    committed: Math.max(position.index, log.hardState.commitIndex, ...acknowledged) as LogIndex,
    snapshot,
    members: changes.reduce((members, change) => members.next(change), first),
    peers: [...log.peers.keys()],
    doubtful: log.hasLostLog,
    logDamage: survey.damage,
    snapshotDamage: store.damaged.map(({ error }) => error),
    lacks: isWhole ? undefined : recovery.base,
    begunFrom: undefined,
  }
  return { report, log }
}

function lastOf({ termRuns, lastIndex, baseTerm }: RecoveredState): SnapshotPosition {
  return { index: lastIndex, term: termRuns.at(-1)?.term ?? baseTerm }
}

/**
 * Like `inspect`, but acquires the lock. During an unfinished recovery it reads the recovery's copy.
 *
 * @throws WalLockedError while the node runs
 */
export async function inspectDirectory(disk: Disk, directory: string): Promise<DirectoryReport> {
  const release = await disk.lock(directory)
  try {
    const copy = await begunFrom(disk, directory)
    const { report } = await inspect(disk, copy ?? directory)
    return { ...report, begunFrom: copy }
  } finally {
    await release()
  }
}
