import { isCommitWaiting } from './batching.ts'
import type { Core } from './core.ts'
import type { Leadership } from './leadership.ts'
import { heartbeatTicks, quorumTicks } from './resting.ts'
import { isConfigurationUnannounced } from './sending.ts'

/**
 * The number of upcoming ticks that only advance counters. A shell may sleep through them, provided that it steps the
 * elapsed ticks before any other event: votes and answers depend on how long this node has not heard a leader.
 */
export function quietTicksOf(core: Core): number {
  const ticks = core.leading === undefined ? quietWithoutLeading(core) : quietLeading(core, core.leading)
  return Math.max(0, ticks)
}

function quietWithoutLeading(core: Core): number {
  if (core.role !== 'follower' || core.hasLostLog || core.forwardedReads.count > 0) return 0
  const delayTicks = core.defersCampaign ? core.options.electionTimeoutTicks : 0
  return core.randomizedTimeoutTicks + delayTicks - core.electionElapsedTicks - 1
}

function quietLeading(core: Core, leading: Leadership): number {
  if (leading.transfer !== undefined) return 0
  for (const progress of leading.followers.values()) {
    if (progress.hasBatch && isCommitWaiting(core)) return 0
    if (progress.snapshotPauseTicks > 0 || isConfigurationUnannounced(core, progress)) return 0
  }
  return Math.min(heartbeatTicks(core) - core.heartbeatElapsedTicks, quorumTicks(core) - core.electionElapsedTicks) - 1
}
