import type { NodeId } from '../../../base/index.ts'
import { type LogIndex, NO_INDEX, type ReadKey } from '../../../protocol/raft-messages.ts'
import type { Core } from '../core.ts'
import type { Reads } from './reads.ts'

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
