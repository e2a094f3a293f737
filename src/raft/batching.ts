import type { Core } from './core.ts'
import type { Leadership } from './leadership.ts'
import type { Progress } from './progress.ts'

// A commit waits only for the fastest majority. Each message to another follower costs that follower a wake-up and a
// durable write, and no caller gains by it. So a *spare* follower, one that the last commit did not need, gets entries at most
// once a tick.
//
// To Raft this is a slow network, so it does not affect safety. When a needed follower stalls, the commit waits until the
// next tick. Then the spare follower completes it, and the two change places.

/** Call this when the commit index has advanced. */
export function markSpareFollowers(core: Core, leading: Leadership): void {
  if (core.options.batchesSpareFollowers !== true) return
  for (const progress of leading.followers.values()) progress.isSpare = progress.matchIndex < core.commitIndex
}

/** Whether new entries for this follower wait for the next tick. Those of a follower that catches up from disk never do. */
export function awaitsTick({ log, leading }: Core, { isSpare, sentThisTick, state, nextIndex }: Progress): boolean {
  const hasNewEntries = state === 'replicate' && nextIndex >= log.cachedFrom && nextIndex <= log.lastIndex
  return isSpare && sentThisTick && hasNewEntries && leading?.transfer === undefined
}
