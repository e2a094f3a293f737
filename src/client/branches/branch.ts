import type { BranchId, Clock } from '../../base/index.ts'
import type { KvError } from '../../databases/kv/index.ts'
import type { BranchSession, Evidence, PrepareResult } from '../../databases/sql/index.ts'
import type { BranchRecord, Decision } from '../../protocol/index.ts'

/**
 * One participant's share of a running transaction, as the client sees it. There are four kinds: `DatabaseBranch`, `StoreBranch`,
 * `ServiceBranch` and `JoinedBranch`. The client itself prepares and ends only database branches. The coordinators send PREPARE and the
 * decision to the others, so those implement few of these methods.
 */
export interface Branch {
  /** The branch in the coordinators' log. */
  readonly record: BranchRecord
  /** Settles when the branch can take work. If it rejects, the transaction aborts, so no other code needs to handle the rejection. */
  readonly opening?: Promise<unknown>
  /** Whether `opening` has no result yet, or has rejected. */
  readonly isOpening?: boolean
  /** Whether a statement is under way. */
  readonly isBusy?: boolean
  /** For the deadlock detection; undefined when no statement can run. */
  readonly working?: WorkingBranch | undefined
  /** Whether the branch was read-only, was rolled back or has committed. Then the commit request leaves it out. */
  readonly hasEnded?: boolean
  /** Whether the client has sent PREPARE, and has not ended the branch yet. */
  readonly isInDoubt?: boolean
  /** When it commits among the branches of its transaction. Left out: `rows`. */
  readonly commitStage?: CommitStage
  /** Whether it seems to have only locked, and would lose locks at PREPARE. */
  readonly losesLocksAtPrepare?: boolean
  /** Whether it has no part in the decision, and stays unprepared until the other branches have ended. See `hold`. */
  readonly isHolding?: boolean
  /** Why a holding branch has lost its session, and so its locks. */
  readonly lost?: Error | undefined

  /** Why this branch can't commit after the callback: the error of a statement, or a statement that is still `running`. */
  objection?(): Error | 'running' | undefined
  /** Refuses further statements, because the callback has ended. */
  seal?(): void
  /** Whether `prepare` would vote read-only. Call it after `seal`. Never rejects. */
  isReadOnly?(): Promise<boolean>
  /** Instead of phase one: keeps the branch open if it provably wrote nothing. Never rejects. @returns false if it must be prepared */
  hold?(): Promise<boolean>
  /** Phase one. */
  prepare?(): Promise<PrepareResult>
  /** Phase two. Repeats are harmless. @throws the participant's error; then the caller must try again */
  settle?(decision: Decision): Promise<Settled>
  /** Leaves phase two to the coordinators' resolver. In MariaDB the resolver can't end a branch while its session lives. */
  handOver?(): Promise<void>
  /** Commits the only branch of a transaction, without the coordinators. */
  commitOnePhase?(waitMs: number, clock: Clock): Promise<OnePhaseResult>
  /** Asks the participant why it voted abort; undefined when it does not know. */
  explain?(): Promise<KvError | undefined>
  /** Rolls the branch back if no PREPARE was sent. Never rejects. */
  rollBackUnprepared?(): Promise<void>
}

/**
 * The order of phase two. The next owner of a lock, and the reader of a message, must find the rows of the other databases.
 *
 * - `rowsAndLocks`: the branch wrote, and asked for locks.
 * - `locks`: it did nothing but ask for locks.
 */
export type CommitStage = 'rows' | 'rowsAndLocks' | 'messages' | 'locks'

/** A branch that waits for the client's phase two. */
export type InDoubtBranch = Branch & Required<Pick<Branch, 'settle' | 'handOver'>>

export function isInDoubt(branch: Branch): branch is InDoubtBranch {
  return branch.isInDoubt === true
}

/**
 * The result of phase two.
 *
 * - `busy`: the branch's own session still holds it (MariaDB). Try again later.
 * - `unproven`: the database does not list the branch, and can't prove that it ended as decided.
 */
export type Settled =
  | { readonly kind: 'done' }
  | { readonly kind: 'busy' }
  | { readonly kind: 'unproven'; readonly found: Evidence }

/** A branch in which statements of this process run. */
export interface WorkingBranch {
  readonly branchId: BranchId
  readonly participant: string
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
