import { type Entry, EntryKind } from '../../protocol/raft-messages.ts'
import type { Core } from './core.ts'
import { entriesBytes, offset } from './log/positions.ts'
import { broadcastAppend } from './replication.ts'
import type { ProposalRefusal } from './types.ts'

/**
 * Appends commands to the leader's log. The leader writes them to its disk and sends them to the followers in parallel
 * (thesis §10.2.1).
 */
export function onPropose(core: Core, proposals: readonly Uint8Array[]): void {
  const { leading, log, currentTerm: term } = core
  if (leading === undefined) {
    refuse(core, 'notLeader')
    return
  }
  if (leading.transfer !== undefined) {
    refuse(core, 'transferring')
    return
  }
  if (proposals.length === 0) return
  const firstIndex = offset(log.lastIndex, 1)
  const entries = proposals.map(
    (data, at): Entry => ({ term, index: offset(firstIndex, at), kind: EntryKind.command, data }),
  )
  const bytes = entriesBytes(entries)
  // When nothing is uncommitted, the leader takes proposals of any size. Otherwise one above the limit could never be
  // committed.
  const { uncommittedBytes } = leading
  if (uncommittedBytes > 0 && uncommittedBytes + bytes > core.options.uncommittedBytesMax) {
    refuse(core, 'backPressure')
    return
  }
  leading.uncommittedBytes += bytes
  log.append(entries)
  core.effects.writeEntries(entries)
  core.effects.emit({ kind: 'proposed', firstIndex, term, count: entries.length })
  broadcastAppend(core)
}

function refuse(core: Core, reason: ProposalRefusal): void {
  core.effects.emit({ kind: 'proposalRefused', reason, leader: core.leader })
}
