import { assert } from '../../base/index.ts'
import { type Entry, EntryKind, type LogIndex } from '../../protocol/raft-messages.ts'
import { markSpareFollowers } from './batching.ts'
import type { Core } from './core.ts'
import type { Leadership } from './leadership.ts'
import { checkLoaded, requestLoad } from './log/loads.ts'
import { entryBytes, lower, offset } from './log/positions.ts'
import { decodeConfiguration } from './membership/configuration-codec.ts'
import { applyConfiguration } from './membership/configuration-in-force.ts'
import { reachedByQuorum } from './membership/quorum.ts'
import { beginRoundIfWanted } from './reads/read-index.ts'
import type { LoadId } from './types.ts'

/** The limit of one read for `apply` after a restart, in entry bytes. At most one such read is in progress. */
const APPLY_LOAD_BYTES_MAX = 1024 * 1024

/**
 * Figure 2, leaders, last rule: commits the entries that a majority holds durably. The leader counts itself only up to
 * its own durableIndex, because it writes to its disk while the messages travel (thesis §10.2.1).
 */
export function advanceLeaderCommit(core: Core): void {
  const { leading, nodeId, durability } = core
  if (leading === undefined) return
  const index = reachedByQuorum(core.configuration, (voter) =>
    voter === nodeId ? durability.durableIndex : leading.countedMatch(voter),
  ) as LogIndex
  // Raft §5.4.2: an entry of an earlier term commits only through one of ours, so counting its replicas is not enough
  // (Figure 8). Terms never decrease along the log, so all entries from our no-op on have our term.
  if (index <= core.commitIndex || index < leading.noopIndex) return
  assert(core.log.termAt(index) === core.currentTerm, 'a leader commits entries of its own term')
  releaseBackPressure(core, leading, index)
  commitTo(core, index)
  markSpareFollowers(core, leading)
}

/**
 * Raises commitIndex and applies the new entries. On a follower, `index` must not exceed the part of its log that is
 * known to equal the leader's.
 */
export function commitTo(core: Core, index: LogIndex): void {
  assert(
    index >= core.commitIndex && index <= core.log.lastIndex,
    'commitIndex never decreases and stays within the log',
  )
  core.commitIndex = index
  applyCommitted(core)
}

/**
 * Applies committed entries loaded from disk. Committed entries never change, so it is enough that the id of the
 * request matches.
 */
export function onLoadedForApply(core: Core, loadId: LoadId, entries: readonly Entry[]): void {
  const load = core.applyLoad
  if (load?.loadId !== loadId) return
  core.applyLoad = undefined
  assert(load.from === offset(core.lastApplied, 1), 'entries are applied in order, each exactly once')
  checkLoaded(core, load, entries)
  apply(core, entries)
  applyCommitted(core)
}

/** Applies the committed entries: from memory, or after a restart from disk, in batches of limited size. */
export function applyCommitted(core: Core): void {
  const { log } = core
  if (core.lastApplied === core.commitIndex || core.applyLoad !== undefined) return
  const from = offset(core.lastApplied, 1)
  if (from >= log.cachedFrom) apply(core, log.sliceAll(from, core.commitIndex))
  else
    core.applyLoad = requestLoad(
      core,
      from,
      lower(core.commitIndex, core.durability.durableIndex),
      APPLY_LOAD_BYTES_MAX,
    )
}

function apply(core: Core, entries: readonly Entry[]): void {
  let from = 0
  for (const [at, entry] of entries.entries()) {
    if (entry.kind !== EntryKind.configuration) continue
    emitApply(core, entries.slice(from, at + 1))
    applyConfiguration(core, decodeConfiguration(entry.data), entry.index)
    // Without this, a restarted node could use the previous configuration and need the vote of a removed node that is
    // gone: of two voters, the remaining one would wait for ever.
    core.effects.writeCommitIndex()
    from = at + 1
  }
  if (from < entries.length) emitApply(core, from === 0 ? entries : entries.slice(from))
}

function emitApply(core: Core, entries: readonly Entry[]): void {
  core.effects.emit({ kind: 'apply', entries })
  core.lastApplied = offset(core.lastApplied, entries.length)
  const { leading } = core
  if (leading === undefined || leading.serving || core.lastApplied < leading.noopIndex) return
  // §8: only now is a new leader certain to know everything that earlier leaders committed.
  leading.serving = true
  core.effects.emit({ kind: 'serving', term: core.currentTerm })
  beginRoundIfWanted(core)
}

function releaseBackPressure(core: Core, leading: Leadership, index: LogIndex): void {
  if (leading.uncommittedBytes === 0) return
  const from = Math.max(core.commitIndex + 1, leading.noopIndex) as LogIndex
  for (const entry of core.log.sliceAll(from, index)) leading.uncommittedBytes -= countedBytes(entry)
}

/** The size that counts towards uncommittedBytesMax: only commands count. */
export function countedBytes(entry: Entry): number {
  return entry.kind === EntryKind.command ? entryBytes(entry) : 0
}
