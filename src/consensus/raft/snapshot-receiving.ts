import { assert, type NodeId } from '../../base/index.ts'
import type { InstallSnapshot, InstallSnapshotResponse, SnapshotPosition, Term } from '../../protocol/raft-messages.ts'
import { applyCommitted, commitTo } from './commit.ts'
import type { Core } from './core.ts'
import { higher } from './log/positions.ts'
import { installConfiguration } from './membership/configuration-in-force.ts'
import { followLeader } from './roles.ts'
import type { Configuration, RaftEvent } from './types.ts'

// The follower's side of InstallSnapshot (§7, Figure 13). The shell stores the chunks in a file that survives a broken
// connection and even a change of the leader. The log changes only when the snapshot is complete:
//
//   chunk --storeChunk--> shell --chunkStored--> … complete --installSnapshot--> shell --snapshotInstalled--> new log
//
// Between `installSnapshot` and its answer, the shell replaces the log on disk and the state machine. Meanwhile this
// node neither campaigns nor appends nor applies; AppendEntries only keep it a follower (following.ts).

export function onInstallSnapshot(core: Core, message: InstallSnapshot): void {
  const { snapshot, snapshotId } = message
  if (message.term < core.currentTerm) {
    // Figure 13, rule 1: the answer carries our term, so an outdated leader steps down.
    respond(core, message.from, snapshot, snapshotId, 0, 'refused')
    return
  }
  followLeader(core, message.from)
  // The sender repeats its request, and this node answers once the snapshot is installed.
  if (core.installing !== undefined) return
  if (isCovered(core, snapshot)) answerCovered(core, message.from, snapshot, snapshotId)
  else core.effects.emit({ kind: 'storeChunk', message })
}

export function onChunkStored(core: Core, event: Extract<RaftEvent, { kind: 'chunkStored' }>): void {
  const { from, snapshot, snapshotId, receivedBytes } = event
  // The leader of a later term starts again from what the file holds by then.
  if (!followsStill(core, from, event.term) || core.installing !== undefined) return
  if (isCovered(core, snapshot)) {
    answerCovered(core, from, snapshot, snapshotId)
    return
  }
  respond(core, from, snapshot, snapshotId, receivedBytes, 'receiving')
  if (!event.complete) return
  core.installing = { snapshot, snapshotId }
  // The snapshot contains the entries that were being loaded for `apply`.
  core.applyLoad = undefined
  core.effects.emit({ kind: 'installSnapshot', snapshot, snapshotId })
}

/**
 * The state machine and the log on disk begin at the snapshot; now the log in memory does too (Figure 13, rules 7 and
 * 8).
 */
export function onSnapshotInstalled(core: Core, snapshot: SnapshotPosition, configuration: Configuration): void {
  const { installing } = core
  assert(
    installing !== undefined && isSame(installing.snapshot, snapshot),
    'the shell installs only the requested snapshot',
  )
  core.installing = undefined
  // Before lastApplied changes, because the previous configuration was in force up to there.
  installConfiguration(core, configuration)
  core.log.beginAfter(snapshot)
  core.durability.beginAfter(snapshot.index)
  core.commitIndex = snapshot.index
  core.lastApplied = snapshot.index
  // The snapshot's last entry is committed, so every leader of this term or a later one holds it (§5.4). It is also
  // durable.
  core.matchedIndex = snapshot.index
  core.acknowledgedIndex = snapshot.index
  if (core.leader === undefined) return
  respond(core, core.leader, snapshot, installing.snapshotId, 0, 'installed')
}

/** The shell could not use the snapshot and changed nothing: this node continues with the log that it has. */
export function onSnapshotRejected(core: Core, snapshot: SnapshotPosition): void {
  const { installing } = core
  assert(
    installing !== undefined && isSame(installing.snapshot, snapshot),
    'the shell rejects only the requested snapshot',
  )
  core.installing = undefined
  if (core.leader !== undefined) respond(core, core.leader, snapshot, installing.snapshotId, 0, 'refused')
  applyCommitted(core)
}

/**
 * True when the log already has everything that the snapshot covers: then it stays as it is (Figure 13, rule 6). An
 * entry equal to the snapshot's last one proves that, and also that everything up to it is committed (etcd-io/raft
 * fast-forwards the commit index in the same way).
 */
function isCovered(core: Core, { index, term }: SnapshotPosition): boolean {
  if (index <= core.commitIndex) return true
  if (!core.log.matches(index, term)) return false
  core.matchedIndex = higher(core.matchedIndex, index)
  commitTo(core, index)
  return true
}

/** `installed` promises durability. If the entries are not durable yet, their own acknowledgement follows later. */
function answerCovered(core: Core, to: NodeId, snapshot: SnapshotPosition, snapshotId: number): void {
  if (core.durability.durableIndex >= snapshot.index) respond(core, to, snapshot, snapshotId, 0, 'installed')
}

function followsStill(core: Core, leader: NodeId, term: Term): boolean {
  return core.role === 'follower' && core.currentTerm === term && core.leader === leader
}

function isSame(a: SnapshotPosition, b: SnapshotPosition): boolean {
  return a.index === b.index && a.term === b.term
}

function respond(
  core: Core,
  to: NodeId,
  snapshot: SnapshotPosition,
  snapshotId: number,
  receivedBytes: number,
  status: InstallSnapshotResponse['status'],
): void {
  const { nodeId: from, currentTerm: term } = core
  core.effects.respond({
    kind: 'installSnapshotResponse',
    from,
    to,
    term,
    snapshot,
    snapshotId,
    receivedBytes,
    status,
  })
}
