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
 * Brings nodes in doubt (doubt.ts) back, one at a time, at each successful check of the quorum. Success shows that the
 * quorum does not need the doubtful nodes, because they are not counted.
 *
 * - A voter in doubt loses its vote for a while: it becomes a learner that is being rebuilt. It must have been in doubt
 *   at the previous check too, because a voter that was just promoted needs a moment to learn that its doubt is over.
 *   And it must have answered since, because the last answer of a silent node is outdated; of two voters, neither could
 *   then be rebuilt.
 * - For a learner in doubt that has caught up, the leader confirms the configuration once more, which ends the doubt.
 * - A learner that is being rebuilt gets its vote back when it is no longer in doubt. Not earlier: a voter in doubt
 *   would make it harder to reach the quorum that ends its doubt.
 */
export function rebuildDoubtful(core: Core, leading: Leadership): void {
  const doubtful = [...leading.followers.entries()].filter(
    ([member, { doubtful, recentlyActive }]) => doubtful && recentlyActive && isVoterIn(core.configuration, member),
  )
  if (isChangePossible(core, leading))
    changeOne(core, leading, doubtful.find(([, { wasDoubtful }]) => wasDoubtful)?.[0])
  for (const progress of leading.followers.values()) progress.wasDoubtful = false
  for (const [, progress] of doubtful) progress.wasDoubtful = true
}

function changeOne(core: Core, leading: Leadership, doubtful: NodeId | undefined): void {
  const { configuration } = core
  if (doubtful !== undefined) {
    proposeByItself(core, leading, configurationToRebuild(configuration, doubtful))
    return
  }
  const isDoubtful = (learner: NodeId) => leading.followers.get(learner)?.doubtful === true
  const learners = configuration.learners.filter((learner) => hasCaughtUp(leading, learner))
  const rebuilt = learners.find((learner) => configuration.rebuilding.includes(learner) && !isDoubtful(learner))
  if (rebuilt !== undefined) proposeByItself(core, leading, configurationToPromote(configuration, rebuilt))
  else if (learners.some(isDoubtful)) confirmConfiguration(core, leading)
}
