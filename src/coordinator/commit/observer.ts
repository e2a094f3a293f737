import type { BranchId, NodeId, TraceContext, Txid } from '../../base/index.ts'
import type { BranchRecord, Decision, Outcome, RefusalCode, Vote } from '../../protocol/index.ts'

/**
 * Observers of a coordinator: metrics, the resolver, tests. They are called synchronously, must be fast and must not
 * throw.
 */
export interface CoordinatorObserver {
  /** This coordinator leads from now on, and continues the open transactions. */
  leading?(term: number): void
  /** This coordinator is a follower, or has just become one. */
  following?(leader: NodeId | undefined): void
  /** The leader accepted a commit request, which it has not answered yet. A repeat counts again. */
  requested?(txid: Txid, branches: readonly BranchRecord[], trace: TraceContext | undefined): void
  /** A participant answered PREPARE. It may do so twice. */
  voted?(txid: Txid, branch: BranchId, vote: Vote): void
  /** The resolver or an operator has settled a prepared branch that its application did not finish. */
  recovered?(txid: Txid, branch: BranchId, resource: string, decision: Decision, by: 'resolver' | 'operator'): void
  /** Once for each branch that has ended, with the time since its request. Only one observer may have this. */
  readonly ended?: (participant: string, inDoubtMs: number) => void
  /** Branches have ended. May be called twice for the same branch. */
  acknowledged?(txid: Txid, branches: readonly BranchId[]): void
  /**
   * A decision was applied on the leader. `durationMs` is the time since its first request; undefined when there was
   * none, or under an earlier leader.
   */
  decided?(txid: Txid, outcome: Outcome, durationMs: number | undefined): void
  /** Every branch has acknowledged. */
  completed?(txid: Txid): void
  refused?(code: RefusalCode): void
  /** An application's connection was lost, so it may have left prepared branches behind. */
  clientGone?(): void
  /** An abort request has arrived. Its transaction may have been decided before. */
  abortRequested?(): void
}
