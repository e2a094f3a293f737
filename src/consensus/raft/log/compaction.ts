import { assert } from '../../../base/index.ts'
import type { LogIndex } from '../../../protocol/raft-messages.ts'
import type { Core } from '../core.ts'
import { replicateTo } from '../replication.ts'
import { offset } from './positions.ts'

/**
 * A durable snapshot covers the log up to `through`, so Raft forgets that part (§7). Followers that still need it will
 * get the snapshot. The shell therefore keeps a tail of the log for followers that are only slow.
 */
export function onCompact(core: Core, through: LogIndex): void {
  const { log } = core
  assert(through <= core.lastApplied, 'a snapshot covers only applied entries')
  // A newer snapshot, sent by a leader, may already have replaced the log.
  if (through <= log.baseIndex) return
  log.compactTo(through)
  core.durability.coverTo(through)
  for (const [peer, progress] of core.leading?.followers ?? []) {
    // The requested entries may be gone from the disk by the time the shell reads them; then no answer comes.
    const isLoadGone = progress.load !== undefined && progress.load.from <= log.baseIndex
    const isBehind = progress.state !== 'snapshot' && progress.nextIndex <= log.baseIndex
    if (isLoadGone) progress.load = undefined
    // The follower may have more than it acknowledged: probe it before sending a snapshot.
    if (isBehind) progress.probeFrom(offset(log.baseIndex, 1))
    if (isLoadGone || isBehind) replicateTo(core, peer, progress)
  }
}
