import type { NodeId } from '../../../base/index.ts'
import type { ReadIndexResponse } from '../../../protocol/raft-messages.ts'
import { type LogIndex, NO_INDEX, type ReadKey } from '../../../protocol/raft-messages.ts'
import type { Core } from '../core.ts'
import { noteLostLogFloor } from '../lost-log.ts'
import type { ReadId } from '../types.ts'
import type { Reads } from './reads.ts'

/** Asks the leader for the index at which a read may be served. This node's own commitIndex may be too low. */
export function forwardRead(core: Core, readId: ReadId): void {
  const { leader } = core
  if (leader === undefined) {
    core.effects.emit({ kind: 'readRefused', readId, reason: 'notLeader', leader })
    return
  }
  const readKey = core.forwardedReads.add(readId, core.options.electionTimeoutTicks)
  core.effects.send({ kind: 'readIndex', from: core.nodeId, to: leader, term: core.currentTerm, readKey })
}

/**
 * The leader's answer. Its term does not matter: a quorum confirmed the leader after the read had begun, whichever node
 * leads now.
 */
export function onReadIndexResponse(core: Core, response: ReadIndexResponse): void {
  noteLostLogFloor(core, response)
  const readId = core.forwardedReads.take(response.readKey)
  if (readId === undefined) return
  if (response.granted) core.effects.emit({ kind: 'readReady', readId, index: response.index })
  else core.effects.emit({ kind: 'readRefused', readId, reason: 'leadershipLost', leader: core.leader })
}

/**
 * A tick on a node that does not lead: refuses reads that waited for an election timeout, so that the caller can retry,
 * perhaps with another leader.
 */
export function tickForwardedReads(core: Core): void {
  for (const readId of core.forwardedReads.tick()) {
    core.effects.emit({ kind: 'readRefused', readId, reason: 'leadershipLost', leader: core.leader })
  }
}

/** Refuses all forwarded reads: as far as this node knows, the leader that got them no longer leads. */
export function refuseForwardedReads(core: Core): void {
  for (const readId of core.forwardedReads.takeAll()) {
    core.effects.emit({ kind: 'readRefused', readId, reason: 'leadershipLost', leader: core.leader })
  }
}

/** Answers a forwarded read with the index at which it may be served; `undefined` refuses the read. */
export function answerForwarded(core: Core, to: NodeId, readKey: ReadKey, index: LogIndex | undefined): void {
  const { nodeId: from, currentTerm: term } = core
  const granted = index !== undefined
  core.effects.respond({ kind: 'readIndexResponse', from, to, term, readKey, granted, index: index ?? NO_INDEX })
}

/** Refuses all reads that are not confirmed, because this node stopped leading. */
export function refuseReads(core: Core, lost: Reads): void {
  for (const read of lost.takeAll()) {
    if (read.kind === 'forwarded') answerForwarded(core, read.from, read.readKey, undefined)
    else core.effects.emit({ kind: 'readRefused', readId: read.readId, reason: 'leadershipLost', leader: core.leader })
  }
}
