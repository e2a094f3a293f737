import type { NodeId } from '../../base/index.ts'
import type { Core } from './core.ts'
import type { Leadership } from './leadership.ts'
import { configurationToPromote, configurationToRebuild, isVoterIn } from './membership/configuration.ts'
import {
  confirmConfiguration,
  hasCaughtUp,
  isChangePossible,
  proposeByItself,
} from './membership/configuration-change.ts'

/**
 * Rebuilds nodes with a lost log (lost-log.ts), one at a time, at each successful check of the quorum. Success shows
 * that the quorum does not need those nodes, because they are not counted.
 *
 * - A voter with a lost log loses its vote for a while: it becomes a learner that is being rebuilt. It must have
 *   reported the loss at the previous check too, because a voter that was just promoted needs a moment to clear its
 *   lost-log mark. And it must have answered since, because the last answer of a silent node is outdated; of two
 *   voters, neither could then be rebuilt.
 * - For a learner with a lost log that has caught up, the leader confirms the configuration once more, which clears the
 *   mark.
 * - A learner that is being rebuilt gets its vote back when its mark is cleared. Not earlier: a voter with the mark
 *   would make it harder to reach the quorum that clears it.
 */
export function rebuildLostLogs(core: Core, leading: Leadership): void {
  const damaged = [...leading.followers.entries()].filter(
    ([member, { hasLostLog, recentlyActive }]) => hasLostLog && recentlyActive && isVoterIn(core.configuration, member),
  )
  if (isChangePossible(core, leading)) changeOne(core, leading, damaged.find(([, { hadLostLog }]) => hadLostLog)?.[0])
  for (const progress of leading.followers.values()) progress.hadLostLog = false
  for (const [, progress] of damaged) progress.hadLostLog = true
}

function changeOne(core: Core, leading: Leadership, damaged: NodeId | undefined): void {
  const { configuration } = core
  if (damaged !== undefined) {
    proposeByItself(core, leading, configurationToRebuild(configuration, damaged))
    return
  }
  const hasLostLog = (learner: NodeId) => leading.followers.get(learner)?.hasLostLog === true
  const learners = configuration.learners.filter((learner) => hasCaughtUp(leading, learner))
  const rebuilt = learners.find((learner) => configuration.rebuilding.includes(learner) && !hasLostLog(learner))
  if (rebuilt !== undefined) proposeByItself(core, leading, configurationToPromote(configuration, rebuilt))
  else if (learners.some(hasLostLog)) confirmConfiguration(core, leading)
}
