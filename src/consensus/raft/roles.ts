import { assert, type NodeId } from '../../base/index.ts'
import { type Entry, EntryKind, type Term } from '../../protocol/raft-messages.ts'
import type { Core } from './core.ts'
import { Leadership } from './leadership.ts'
import { offset } from './log/positions.ts'
import { refuseForwardedReads, refuseReads } from './reads/read-forwarding.ts'
import type { Role } from './types.ts'

// The four roles and their transitions (Figure 4, with the pre-candidate of thesis §9.6):
//
//   follower --timeout--> preCandidate --quorum would vote--> candidate --quorum voted--> leader
//      ^                      |                                   |                         |
//      +----------------------+-------- higher term, lost --------+------ no quorum --------+

const NO_DATA = new Uint8Array(0)

/** Becomes a follower in `term`, the current one or a higher one. `leader` is undefined while the node knows none. */
export function becomeFollower(core: Core, term: Term, leader: NodeId | undefined): void {
  const before = { role: core.role, term: core.currentTerm, leader: core.leader }
  const lost = core.leading?.reads
  if (term > core.currentTerm) core.setHardState(term, undefined)
  // Only a change of role draws a new timeout: a candidate with an outdated log must not delay those with newer ones.
  if (core.role !== 'follower') core.resetElectionTimer()
  core.role = 'follower'
  core.leader = leader
  core.leading = undefined
  core.votes.clear()
  if (before.role !== 'follower' || before.term !== term || before.leader !== leader) announce(core)
  if (lost !== undefined) refuseReads(core, lost)
}

/**
 * A message came from the leader of the current term. A candidate recognizes it (§5.2), and the election timeout
 * restarts.
 */
export function followLeader(core: Core, leader: NodeId): void {
  assert(core.role !== 'leader', 'two nodes lead one term')
  if (core.role !== 'follower' || core.leader !== leader) becomeFollower(core, core.currentTerm, leader)
  core.electionElapsedTicks = 0
}

/**
 * Asks the voters whether this node could win, before it disturbs them with an election: term and vote do not change
 * (thesis §9.6).
 */
export function becomePreCandidate(core: Core): void {
  assert(core.leading === undefined, 'a leader does not campaign')
  enterCampaign(core, 'preCandidate')
}

/**
 * §5.2: a candidate increments its term and votes for itself; that vote counts once it is on disk. A pre-vote comes
 * first unless the leader requested the campaign.
 */
export function becomeCandidate(core: Core): void {
  assert(core.role === 'preCandidate' || core.role === 'follower', 'a node campaigns once in a term')
  core.setHardState((core.currentTerm + 1) as Term, core.nodeId)
  enterCampaign(core, 'candidate')
}

/** §5.2, §8: the winner of the election appends its no-op; replication.ts sends it. */
export function becomeLeader(core: Core): void {
  assert(core.role === 'candidate', 'only a candidate can win')
  const noop: Entry = {
    term: core.currentTerm,
    index: offset(core.log.lastIndex, 1),
    kind: EntryKind.noop,
    data: NO_DATA,
  }
  core.role = 'leader'
  core.leader = core.nodeId
  core.leading = new Leadership(core.options, core.peers, noop.index)
  core.votes.clear()
  core.resetElectionTimer()
  core.heartbeatElapsedTicks = 0
  core.log.append([noop])
  core.effects.writeEntries([noop])
  announce(core)
}

function enterCampaign(core: Core, role: Role): void {
  core.role = role
  core.leader = undefined
  core.votes.clear()
  core.resetElectionTimer()
  announce(core)
}

function announce(core: Core): void {
  core.effects.emit({ kind: 'roleChanged', role: core.role, term: core.currentTerm, leader: core.leader })
  refuseForwardedReads(core)
}
