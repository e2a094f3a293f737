import type { NodeId } from '../../../base/index.ts'
import type { ReadIndexRequest } from '../../../protocol/raft-messages.ts'
import type { Core } from '../core.ts'
import { hasQuorum } from '../membership/quorum.ts'
import { broadcastHeartbeat } from '../sending.ts'
import type { ReadId } from '../types.ts'
import { answerForwarded, forwardRead } from './read-forwarding.ts'

/**
 * Starts a linearizable read for a caller of this node (thesis §6.4). Only a leader knows the index at which it may be
 * served.
 */
export function onRead(core: Core, readId: ReadId): void {
  if (core.leading === undefined) {
    forwardRead(core, readId)
    return
  }
  core.leading.reads.add({ kind: 'own', readId })
  beginRoundIfWanted(core)
}

/**
 * Handles a read that another node forwarded. Like this node's own reads, it waits until this leader serves, and for a
 * round that begins later. A node that no longer leads refuses at once, and so does one whose term differs from the
 * request's.
 */
export function onReadIndexRequest(core: Core, request: ReadIndexRequest): void {
  const { from, readKey } = request
  if (core.leading === undefined || request.term !== core.currentTerm) {
    answerForwarded(core, from, readKey, undefined)
    return
  }
  core.leading.reads.add({ kind: 'forwarded', from, readKey })
  beginRoundIfWanted(core)
}

/**
 * Begins a round for the waiting reads, unless one is in progress or the leader does not serve yet. Before its no-op
 * commits, its commitIndex may be lower than what an earlier leader has already answered (§8).
 */
export function beginRoundIfWanted(core: Core): void {
  const { leading } = core
  if (leading === undefined || !leading.serving) return
  const { reads } = leading
  if (reads.isRoundUnderWay || !reads.isAnyWaiting) return
  reads.begin(core.commitIndex)
  broadcastHeartbeat(core)
  // In a group of one, the leader alone is a quorum.
  acknowledgeRound(core)
}

/**
 * Answers the reads of the current round once a quorum has echoed it, then begins the next round if reads are waiting.
 */
export function acknowledgeRound(core: Core): void {
  const { leading, nodeId } = core
  if (leading === undefined || !leading.reads.isRoundUnderWay) return
  const { reads } = leading
  const echoed = (voter: NodeId) => voter === nodeId || leading.hasEchoed(voter, reads.round)
  if (!hasQuorum(core.configuration, echoed)) return
  const { reads: confirmed, index } = reads.finish()
  for (const read of confirmed) {
    if (read.kind === 'own') core.effects.emit({ kind: 'readReady', readId: read.readId, index })
    else answerForwarded(core, read.from, read.readKey, index)
  }
  beginRoundIfWanted(core)
}
