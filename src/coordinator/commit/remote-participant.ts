import type { ClusterId, Gid, TraceContext } from '../../base/index.ts'
import type {
  BranchIdentity,
  Evidence,
  PreparedBranch,
  PreparedBranches,
  SettleResult,
} from '../../databases/sql/index.ts'
import type { CastVote, Decision } from '../../protocol/index.ts'

/**
 * A participant's answer to a decision. `endedOtherwise`: the branch had already ended against it, or in an unknown way
 * (`none`).
 */
export type PhaseTwoResult = SettleResult | { readonly kind: 'endedOtherwise'; readonly found: Evidence }

/**
 * A participant that the coordinators call: a database, or a service with a URL. It is the counterpart of
 * `LocalParticipant` in a participant's own process. It keeps no state and does not retry: the leader does both, in the
 * same way for every kind.
 *
 * A call that throws is neither a vote nor an acknowledgement.
 */
export interface RemoteParticipant {
  /** Its name for operators. */
  readonly name: string
  /**
   * Phase one.
   *
   * @param limitMs how long the coordinator waits for the vote
   * @param reported see `PreparedBranches.find`
   */
  vote(branch: BranchIdentity, limitMs: number, trace?: TraceContext, reported?: string): Promise<CastVote>
  /** Phase two. Repeats are harmless. */
  decide(branch: BranchIdentity, decision: Decision, trace?: TraceContext): Promise<PhaseTwoResult>
  /**
   * The branches of `cluster` that wait for a decision. A database also lists those of other clusters, which may be
   * orphans.
   */
  inDoubt(cluster: ClusterId): Promise<readonly PreparedBranch[]>
  /**
   * What a database can prove about branches that have ended. A service has no use for it, because it acknowledges its
   * branches.
   */
  readonly ended?: Pick<PreparedBranches, 'confirmEnded' | 'evidence' | 'forgetEvidence' | 'witnesses' | 'witnessed'>
  /** Verifies the proof of this participant's vote that an application sent. Undefined if it issues no proofs. */
  isVote?(gid: Gid, proof: string): boolean
}

/**
 * Adapts a database to RemoteParticipant. Only the session that did the work can prepare a branch, so `vote` verifies
 * that the branch is prepared: `PREPARE TRANSACTION` in a failed transaction rolls back without an error.
 */
export function remoteDatabase({
  name,
  inDoubt,
}: {
  readonly name: string
  readonly inDoubt: PreparedBranches
}): RemoteParticipant {
  const find = async (
    branch: BranchIdentity,
    reported: string | undefined,
  ): Promise<{ readonly evidence?: string | undefined } | undefined> => {
    if (inDoubt.find !== undefined) return inDoubt.find(branch, reported)
    const listed = await inDoubt.list(branch.cluster)
    return listed.some((each) => each.txid === branch.txid && each.branch === branch.branch) ? {} : undefined
  }
  return {
    name,
    async vote(branch, _limitMs, _trace, reported) {
      const found = await find(branch, reported)
      return { vote: found === undefined ? 'abort' : 'commit', evidence: found?.evidence }
    },
    decide: (branch, decision) => (decision === 'commit' ? inDoubt.commit(branch) : inDoubt.abort(branch)),
    inDoubt() {
      if (inDoubt.retireHelpers === undefined) return inDoubt.list()
      const abandoned = new Set<unknown>()
      return inDoubt
        .list(undefined, { onAbandonedHelper: (database) => abandoned.add(database) })
        .finally(() => (abandoned.size > 0 ? inDoubt.retireHelpers?.().catch(() => {}) : undefined))
    },
    ended: inDoubt,
  }
}
