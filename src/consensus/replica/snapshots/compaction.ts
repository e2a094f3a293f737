import type { LogIndex } from '../../../protocol/index.ts'
import type { RaftStatus } from '../../raft/index.ts'
import type { ReplicaTuning } from '../options.ts'
import type { RaftStorage } from '../storage/raft-storage.ts'

export interface CompactionView {
  readonly storage: Pick<RaftStorage, 'firstWithin'>
  readonly tuning: Pick<ReplicaTuning, 'tailBytes' | 'tailEntries' | 'snapshotBytes'>
  readonly followers: RaftStatus['followers']
  /** The snapshots that are being sent. */
  readonly sending: readonly LogIndex[]
}

/**
 * Returns the last entry to compact when a snapshot covers the log up to `index`.
 *
 * A tail of at most `tailBytes` and `tailEntries` stays: a follower that is slow or restarts can then continue with
 * entries, which cost far less than a snapshot. On the leader more may stay, up to the log of one more snapshot, for
 * followers that need it: those that answer, and those that are receiving a snapshot, which would otherwise need the
 * next one at once.
 */
export function compactionPoint(index: LogIndex, { storage, tuning, followers, sending }: CompactionView): LogIndex {
  const beforeBytes = (bytesMax: number) => storage.firstWithin(index, bytesMax) - 1
  const beforeTail = Math.max(index - tuning.tailEntries, beforeBytes(tuning.tailBytes))
  const needed = followers.flatMap(({ recentlyActive, state, matchIndex }) =>
    recentlyActive && state !== 'snapshot' ? [matchIndex] : [],
  )
  const wanted = Math.min(beforeTail, ...needed, ...sending)
  if (wanted === beforeTail) return clamp(beforeTail, index)
  return clamp(Math.max(wanted, Math.min(beforeTail, beforeBytes(tuning.tailBytes + tuning.snapshotBytes))), index)
}

function clamp(point: number, index: LogIndex): LogIndex {
  return Math.max(0, Math.min(point, index)) as LogIndex
}
