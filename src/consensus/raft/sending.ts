import { assert, type NodeId } from '../../base/index.ts'
import { type Entry, NO_INDEX } from '../../protocol/raft-messages.ts'
import type { Core } from './core.ts'
import { higher, offset } from './log/positions.ts'
import type { Progress } from './progress.ts'
import { endRest } from './resting.ts'

const NO_ENTRIES: readonly Entry[] = []

/**
 * Sends one AppendEntries that begins at the follower's nextIndex. Without entries it is a heartbeat or announces the
 * commit index. If the follower needs a snapshot, it asks whether the follower has the entry at baseIndex by now.
 */
export function sendAppend(core: Core, to: NodeId, progress: Progress, entries: readonly Entry[]): void {
  const { log, leading } = core
  assert(leading !== undefined, 'only a leader sends entries')
  const prevLogIndex = progress.state === 'snapshot' ? log.baseIndex : offset(progress.nextIndex, -1)
  assert(prevLogIndex >= log.baseIndex, 'a follower that needs compacted entries gets a snapshot')
  progress.commitSent = higher(progress.commitSent, core.commitIndex)
  endRest(core, leading)
  core.effects.send({
    kind: 'appendEntries',
    from: core.nodeId,
    to,
    term: core.currentTerm,
    prevLogIndex,
    prevLogTerm: log.termAt(prevLogIndex),
    entries,
    leaderCommit: core.commitIndex,
    readRound: leading.reads.round,
  })
}

/**
 * Sends every follower an empty AppendEntries at nextIndex - 1: it prevents elections (§5.2) and carries the commit
 * index and the round of reads. It also detects lost messages, for which there are no timers: a follower that lacks an
 * earlier entry refuses.
 */
export function broadcastHeartbeat(core: Core): void {
  for (const [peer, progress] of core.leading?.followers ?? []) sendAppend(core, peer, progress, NO_ENTRIES)
}

/**
 * Followers learn a new commit index with their next entries or the next heartbeat, and no caller waits for them to
 * apply: a message of its own, and its answer, would double the messages of a lone caller. Only a new configuration is
 * announced at the next tick, because the next change of the members waits for it.
 */
export function announceConfiguration(core: Core): void {
  for (const [peer, progress] of core.leading?.followers ?? []) {
    if (isConfigurationUnannounced(core, progress)) sendAppend(core, peer, progress, NO_ENTRIES)
  }
}

/**
 * Whether a follower must be told by a message of its own that a configuration is committed, because no other is in
 * flight.
 */
export function isConfigurationUnannounced(core: Core, { commitSent, state, inFlight }: Progress): boolean {
  const index = core.leading?.pendingConfigurationIndex ?? NO_INDEX
  return commitSent < index && index <= core.commitIndex && state === 'replicate' && inFlight.count === 0
}

/**
 * Requests that the shell send this follower a snapshot, unless it is already doing so or failed a moment ago. A
 * follower that does not answer at all would not answer chunks either (etcd-io/raft: "not recently active").
 */
export function askForSnapshot(core: Core, to: NodeId, progress: Progress): void {
  assert(progress.state === 'snapshot', 'a snapshot goes only to a follower that needs it')
  const isAlive = progress.recentlyActive || progress.wasActive
  if (progress.snapshotAsked || progress.snapshotPauseTicks > 0 || !isAlive) return
  progress.snapshotAsked = true
  core.effects.emit({ kind: 'sendSnapshot', to, term: core.currentTerm })
}
