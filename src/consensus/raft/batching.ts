import type { Core } from './core.ts'
import type { Leadership } from './leadership.ts'
import type { Progress } from './progress.ts'

// A commit waits only for the fastest majority. Each message to another follower costs that follower a wake-up and a
// durable write, and no caller gains by it. So a *spare* follower, one that the last commit did not need, gets its
// entries in batches: at each tick that finds an entry uncommitted, and otherwise with the next heartbeat.
//
// To Raft this is a slow network, so it does not affect safety. When a needed follower stalls, the commit waits until
// the next tick. Then the spare follower completes it, and the two swap roles.

/** Call this when the commit index has advanced. */
export function markSpareFollowers(core: Core, leading: Leadership): void {
  if (core.options.batchesSpareFollowers !== true) return
  for (const progress of leading.followers.values()) progress.isSpare = progress.matchIndex < core.commitIndex
}

/**
 * Whether new entries for this follower wait for the next batch. Those of a follower that catches up from disk never
 * do, nor does a change of the members or of the leader.
 */
export function awaitsBatch({ log, leading }: Core, { isSpare, wasFed, state, nextIndex }: Progress): boolean {
  if (!isSpare || !wasFed || leading === undefined) return false
  const hasNewEntries = state === 'replicate' && nextIndex >= log.cachedFrom && nextIndex <= log.lastIndex
  return hasNewEntries && leading.transfer === undefined && leading.pendingConfigurationIndex < nextIndex
}

/** Whether a commit may need the spare followers, so that the next tick sends their batches. */
export function isCommitWaiting({ commitIndex, log }: Core): boolean {
  return commitIndex < log.lastIndex
}
