import type { NodeId } from '../../../base/index.ts'
import type { Configuration } from '../types.ts'

// Quorums of a configuration. A joint configuration (thesis §4.3) has two sets of voters, and each decision needs a
// majority of both: so it overlaps every majority of the old set and every majority of the new one.

/** The part of a configuration that determines its quorums. */
export type Voters = Pick<Configuration, 'voters' | 'votersOutgoing'>

/** The number of voters in a majority of `count`. Any two majorities share a voter: Raft's safety rests on that. */
export function majorityOf(count: number): number {
  return Math.floor(count / 2) + 1
}

/** True when the voters for which `holds` is true form a quorum. Without voters there is no quorum. */
export function hasQuorum({ voters, votersOutgoing }: Voters, holds: (voter: NodeId) => boolean): boolean {
  return hasMajority(voters, holds) && (votersOutgoing.length === 0 || hasMajority(votersOutgoing, holds))
}

/**
 * The highest number that a quorum has reached: with match indexes this is the commit candidate (Figure 2, "Leaders",
 * last rule). 0 when there are no voters.
 */
export function reachedByQuorum({ voters, votersOutgoing }: Voters, reached: (voter: NodeId) => number): number {
  const incoming = reachedByMajority(voters, reached)
  return votersOutgoing.length === 0 ? incoming : Math.min(incoming, reachedByMajority(votersOutgoing, reached))
}

/** The state of an election (§5.2). `lost`: the missing votes can no longer make a quorum. */
export type ElectionState = 'won' | 'lost' | 'open'

/** Counts `votes`. Answers of nodes that are not voters are ignored; a silent voter may still vote. */
export function tally(voters: Voters, votes: ReadonlyMap<NodeId, boolean>): ElectionState {
  if (hasQuorum(voters, (voter) => votes.get(voter) === true)) return 'won'
  return hasQuorum(voters, (voter) => votes.get(voter) !== false) ? 'open' : 'lost'
}

function hasMajority(voters: readonly NodeId[], holds: (voter: NodeId) => boolean): boolean {
  let count = 0
  for (const voter of voters) if (holds(voter)) count++
  return count >= majorityOf(voters.length)
}

function reachedByMajority(voters: readonly NodeId[], reached: (voter: NodeId) => number): number {
  if (voters.length === 0) return 0
  // Insertion sort: groups have three to seven voters, and this runs for every acknowledgement.
  const descending: number[] = []
  for (const voter of voters) {
    const value = reached(voter)
    let at = descending.length
    while (at > 0 && descending[at - 1]! < value) at--
    descending.splice(at, 0, value)
  }
  return descending[majorityOf(voters.length) - 1]!
}
