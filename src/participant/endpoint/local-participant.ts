import type { FailpointName } from '../../base/index.ts'
import type { CastVote, Decision, Vote } from '../../protocol/index.ts'
import type { HeldBranch } from '../../protocol/wire/index.ts'
import type { BranchKey } from './branch-key.ts'

/** How a branch ended; `unknown`: it is over here, but this participant does not know how it ended. */
export type BranchEnd = 'readOnly' | 'committed' | 'aborted' | 'unknown'

/** The vote of an ended branch, if PREPARE comes again. */
export const VOTE_OF = {
  readOnly: 'readOnly',
  committed: 'commit',
  aborted: 'abort',
  unknown: 'abort',
} as const satisfies Record<BranchEnd, Vote>

/** An open branch. Its values may change. */
export interface OpenBranchState {
  readonly key: BranchKey
  readonly phase: 'joined' | 'preparing' | 'voted' | 'ending'
  readonly vote: Vote | undefined
  /** Monotonic time at which its phase began; -Infinity if that was in an earlier process. */
  readonly sinceMs: number
  /** Monotonic time until which it waits for PREPARE. After that, an inquiry makes the coordinators presume abort. */
  readonly dueMs: number
}

/** The crash points around the sending of a vote and of an ACK. */
export interface SendPoints {
  readonly vote: readonly [before: FailpointName, sent: FailpointName]
  readonly ack: readonly [before: FailpointName, sent: FailpointName]
}

/**
 * The participant in this process (a service, a key-value store, or joined calls): it holds branches and carries out
 * the two phases. ParticipantEndpoint talks to the coordinators, and calls `vote` and `decide` at most once at a time
 * for each branch.
 */
export interface LocalParticipant {
  readonly points: SendPoints
  /**
   * Phase one. Resolves when the vote is durable (P4); a repeated call gets the same vote. Undefined if there is no
   * vote: the branch is not here, or it was decided meanwhile.
   *
   * @param limitMs how long the coordinator waits for the vote
   */
  vote(branch: BranchKey, limitMs: number): Promise<CastVote | undefined>
  /**
   * Phase two. Resolves when the end is durable, to how the branch really ended; `lost`: its vote to commit is missing.
   * Undefined if it did not end: the coordinators repeat the decision.
   *
   * @param isForgotten the coordinators have forgotten the transaction, so the abort only cleans up
   */
  decide(branch: BranchKey, decision: Decision, isForgotten: boolean): Promise<BranchEnd | 'lost' | undefined>
  /** The open branches. The endpoint asks the coordinators about those that receive no decision. */
  inDoubt(): Iterable<OpenBranchState>
  /**
   * The branches that voted commit and have not ended, for operators. `unvoted`: those that are overdue without such a vote.
   */
  held(): { readonly count: number; readonly branches: readonly HeldBranch[]; readonly unvoted?: readonly HeldBranch[] }
}
