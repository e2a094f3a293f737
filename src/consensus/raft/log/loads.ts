import { assert } from '../../../base/index.ts'
import type { Entry, LogIndex } from '../../../protocol/raft-messages.ts'
import type { Core } from '../core.ts'
import type { PendingLoad } from '../progress.ts'
import type { LoadId } from '../types.ts'
import { ENTRY_OVERHEAD_BYTES, lower, offset } from './positions.ts'

/**
 * Requests entries that are no longer in memory, from `from` up to `to` or up to the cache, whichever comes first. All
 * of them are durable, because only durable entries leave the cache.
 */
export function requestLoad(core: Core, from: LogIndex, to: LogIndex, bytesMax: number): PendingLoad {
  assert(from > core.log.baseIndex, 'compacted entries are not loaded: a follower that needs them gets a snapshot')
  assert(from < core.log.cachedFrom, 'cached entries are not loaded from disk')
  // Every entry counts at least ENTRY_OVERHEAD_BYTES, so more entries than this can't fit.
  const countMax = Math.max(1, Math.floor(bytesMax / ENTRY_OVERHEAD_BYTES))
  const end = lower(lower(to, offset(core.log.cachedFrom, -1)), offset(from, countMax - 1))
  core.lastLoadId++
  const load = { loadId: core.lastLoadId as LoadId, from, to: end }
  core.effects.emit({ kind: 'load', ...load, bytesMax })
  return load
}

/**
 * The requester checks loaded entries against the terms in memory: an entry of another leader must never get further.
 */
export function checkLoaded(core: Core, load: PendingLoad, entries: readonly Entry[]): void {
  assert(entries.length > 0, 'the first requested entry is on disk')
  assert(entries.length <= load.to - load.from + 1, 'the shell loads no more entries than requested')
  let expected = load.from
  for (const entry of entries) {
    assert(entry.index === expected, 'loaded entries are consecutive and begin at the requested index')
    assert(core.log.matches(entry.index, entry.term), 'the disk returned an entry of a term that the log does not have')
    expected = offset(expected, 1)
  }
}
