import type { NodeId } from '../../../base/index.ts'
import type { MemberList, MemberRole, MembersView, MemberView } from '../../decision-log/index.ts'
import { isJoint, type RaftStatus } from '../../raft/index.ts'
import type { PeerLinks } from './peer-links.ts'

/** Combines the known facts about the members. */
export function viewMembers(
  list: MemberList,
  status: RaftStatus,
  links: Pick<PeerLinks, 'isConnected' | 'failureOf'>,
): MembersView {
  const { configuration } = list
  return {
    version: list.index,
    leader: status.leader,
    joint: isJoint(configuration),
    changePending: status.changePending,
    members: list.nodeIds.map((nodeId) => ({
      nodeId,
      role: roleOf(nodeId, list),
      address: list.addressOf(nodeId),
      connected: nodeId === status.nodeId || links.isConnected(nodeId),
      failure: links.failureOf(nodeId),
      ...progressOf(nodeId, status),
      rebuilding: configuration.rebuilding.includes(nodeId),
    })),
    retired: configuration.retired,
    forcedBecause: list.forcedBecause,
    removed: list.isRetired(status.nodeId),
  }
}

function roleOf(nodeId: NodeId, { configuration: { voters, votersOutgoing } }: MemberList): MemberRole {
  if (voters.includes(nodeId)) return 'voter'
  return votersOutgoing.includes(nodeId) ? 'leaving' : 'learner'
}

function progressOf(
  nodeId: NodeId,
  { nodeId: self, role, doubtful, durableIndex, lastIndex, followers }: RaftStatus,
): Pick<MemberView, 'matchIndex' | 'lag' | 'alive' | 'doubtful'> {
  if (nodeId === self) {
    const leads = role === 'leader'
    return { matchIndex: durableIndex, lag: leads ? 0 : undefined, alive: true, doubtful }
  }
  const follower = followers.find((each) => each.nodeId === nodeId)
  if (follower === undefined) return { matchIndex: undefined, lag: undefined, alive: undefined, doubtful: undefined }
  const { matchIndex, recentlyActive } = follower
  return { matchIndex, lag: lastIndex - matchIndex, alive: recentlyActive, doubtful: follower.doubtful }
}
