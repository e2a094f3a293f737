import type { BranchId, Clock } from '../../base/index.ts'
import type { BranchSession, Evidence } from '../../databases/sql/index.ts'
import type { BranchRecord } from '../../protocol/index.ts'

/** A branch whose statements run in this process: in a database, or in a key-value store. */
export interface SessionBranch {
  /** The branch in the coordinators' log. */
  readonly record: BranchRecord
  /** Resolves when the branch can take work. If it rejects, the transaction aborts, so no other code needs to handle that. */
  readonly opening: Promise<unknown>
  /** Whether `opening` is pending, or has rejected. */
  readonly isOpening: boolean
  /** Whether a statement is running. */
  readonly isBusy: boolean
  /** For deadlock detection; undefined when no statement can run. */
  readonly working: WorkingBranch | undefined
  /** Whether the branch was read-only, was rolled back or has committed. Then the commit request leaves it out. */
  readonly hasEnded: boolean

  /** Why this branch can't commit after the callback: the error of a statement, or a statement that is still `running`. */
  objection(): Error | 'running' | undefined
  /** Refuses further statements, because the callback has ended. */
  seal(): void
  /** Commits the only branch of a transaction, without the coordinators. */
  commitOnePhase(waitMs: number, clock: Clock): Promise<OnePhaseResult>
  /** Rolls the branch back if no PREPARE was sent. Never rejects. */
  rollBackUnprepared(): Promise<void>
}

/** What deadlock detection needs to know about a branch. */
export interface WorkingBranch {
  readonly branchId: BranchId
  readonly participant: string
  /** For a tenant: the database through which the waits on its server are read. */
  readonly server?: string | undefined
  /** The database's number of its session; empty for a key-value store, which identifies a branch by its txid. */
  readonly session: string
  /** The number of the running statement, from 1. */
  readonly underWay: number | undefined
  readonly branch: Pick<BranchSession<unknown>, 'closeAtEnd' | 'underWay'>
}

/** How a commit without the coordinators ended. */
export type OnePhaseResult =
  | { readonly kind: 'committed' }
  | { readonly kind: 'aborted'; readonly cause: unknown }
  /** `evidence` asks the participant, because no coordinator knows the outcome. */
  | { readonly kind: 'unknown'; readonly cause: unknown; readonly evidence: () => Promise<Evidence> }
