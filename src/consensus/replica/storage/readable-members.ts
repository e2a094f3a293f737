import { type Disk, salvageLog } from '../../../wal/index.ts'
import { ReplicaLogMalformedError } from '../../decision-log/index.ts'
import { type Configuration, votersOf } from '../../raft/index.ts'
import type { SnapshotStore } from '../snapshots/snapshot-store.ts'
import { LoggedConfigurations } from './logged-configurations.ts'
import { decodeRaftRecord, RaftRecordType } from './records.ts'

/** The facts about a node's group that are still readable in its damaged directory. */
export interface ReadableMembers {
  /** The newest readable configuration; undefined when there is none, or it has no voters. */
  readonly configuration: Configuration | undefined
  /** The directory already has the lost-log mark, and nothing newer: the other nodes had not rebuilt this one yet. */
  readonly isAwaitingRebuild: boolean
}

/**
 * Finds the group's members in everything that is still readable: records before and after the damage, valid snapshots,
 * and the headers of damaged ones. The newest configuration found may be uncommitted, and a newer one may be lost, so
 * the result is only a hint.
 */
export async function readMembers(disk: Disk, directory: string, snapshots: SnapshotStore): Promise<ReadableMembers> {
  const logged = new LoggedConfigurations()
  let bootstrap: Configuration | undefined
  let hasLostLog = false
  await salvageLog(disk, directory, (record) => {
    try {
      if (record.type === RaftRecordType.doubt) hasLostLog = decodeRaftRecord('doubt', record.payload)
      else if (record.type === RaftRecordType.bootstrap)
        bootstrap = decodeRaftRecord('bootstrap', record.payload).configuration
      else logged.add(record)
    } catch (error) {
      if (!(error instanceof ReplicaLogMalformedError)) throw error
    }
  })
  const headers = [snapshots.newest, ...snapshots.damaged].flatMap((each) => each?.header ?? [])
  const snapshot = headers.sort((a, b) => a.position.index - b.position.index).at(-1)
  const later = logged.after(snapshot?.position.index ?? 0).at(-1) ?? snapshot?.configuration
  const configuration = later?.configuration ?? bootstrap
  const hasVoters = configuration !== undefined && votersOf(configuration).length > 0
  // The record that cleared the mark may be the lost one, so any later record counts as proof that it was cleared.
  return { configuration: hasVoters ? configuration : undefined, isAwaitingRebuild: hasLostLog && later === undefined }
}
