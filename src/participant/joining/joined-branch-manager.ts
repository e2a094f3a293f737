import type { JoinedTransaction } from '../../client/index.ts'
import { type CastVote, type Decision, ESCAPED_VOTE, voteToAbort } from '../../protocol/index.ts'
import { type BranchKey, branchKey } from '../endpoint/branch-key.ts'
import type { BranchEnd, LocalParticipant, OpenBranchState, SendPoints } from '../endpoint/local-participant.ts'
import type { JoinedCalls } from './joined-calls.ts'

type WorkingBranch = JoinedTransaction['branches'][number]

/** The branches that this process joined in one of its databases. */
export class JoinedBranchManager implements LocalParticipant {
  readonly points: SendPoints = {
    vote: ['joining.vote.before-send', 'joining.vote.sent'],
    ack: ['joining.ack.before-send', 'joining.ack.sent'],
  }
  readonly #calls: JoinedCalls
  readonly #database: string
  readonly #states = new WeakMap<WorkingBranch, OpenBranchState>()

  constructor(calls: JoinedCalls, database: string) {
    this.#calls = calls
    this.#database = database
  }

  async vote({ txid, branch }: BranchKey): Promise<CastVote> {
    const joined = this.#calls.find(txid, branch)
    if (joined !== undefined) return joined.vote(branch)
    // The call was rolled back before PREPARE, for example at its deadline.
    return this.#calls.hasEscaped(txid) ? ESCAPED_VOTE : voteToAbort(true)
  }

  /**
   * Returns no end for a known branch, because the client sends the ACK itself once the database has ended the branch.
   */
  async decide({ txid, branch }: BranchKey, decision: Decision, isForgotten: boolean): Promise<BranchEnd | undefined> {
    const joined = this.#calls.find(txid, branch)
    await joined?.decide(branch, decision, isForgotten)
    // The participant name belongs to this process only, so a branch that is missing here was rolled back.
    return joined === undefined && decision === 'abort' ? 'aborted' : undefined
  }

  /** Removes ended calls, then lists the branches that wait for PREPARE or a decision. */
  *inDoubt(): Iterable<OpenBranchState> {
    this.#calls.sweep()
    for (const joined of this.#calls.values()) {
      for (const branch of joined.branches) {
        if (branch.resource.name !== this.#database || joined.waitsFor(branch.branchId) === undefined) continue
        const state = this.#states.get(branch) ?? this.#stateOf(joined, branch)
        this.#states.set(branch, state)
        yield state
      }
    }
  }

  /** Always empty, because the coordinators read the prepared branches in the database. */
  held(): ReturnType<LocalParticipant['held']> {
    return { count: 0, branches: [] }
  }

  #stateOf(joined: JoinedTransaction, { branchId }: WorkingBranch): OpenBranchState {
    return {
      key: branchKey(joined.ticket.cluster, joined.txid, branchId),
      get phase() {
        return joined.waitsFor(branchId) ?? 'ending'
      },
      vote: undefined,
      sinceMs: this.#calls.clock.monotonicMs(),
      // Never due: an inquiry about an unprepared branch must not abort the transaction, which may still be running.
      dueMs: Number.POSITIVE_INFINITY,
    }
  }
}
