import type { Gid } from '../../base/index.ts'
import type { DatabaseInspector } from './inspection.ts'
import type { LockWaitSource } from './lock-waits.ts'
import type { BranchIdentity, PreparedBranches, SettleResult } from './prepared-branches.ts'

/**
 * The `Resource` seam: a database that takes part in transactions. It has two users:
 *
 * - the application (`begin` → `BranchSession`), which does work in a branch, prepares it, and later commits or aborts it;
 * - the resolver (`PreparedBranches`), which finds and settles branches that an application left behind.
 *
 * One contract suite (`resource.contract.ts`) is run by every implementation.
 */
export interface Resource<Session> {
  /** The name under which coordinators know this database, for example `flights`. */
  readonly name: string
  readonly kind: ResourceKind

  /**
   * Opens a branch on a session of its own. Statements that the application then sends through `branch.session`
   * belong to the branch. The session stays out of its pool until the branch has ended.
   *
   * @throws ResourceUnavailableError when no session could be had; nothing was begun
   */
  begin(identity: BranchIdentity, options?: BeginOptions): Promise<BranchSession<Session>>

  /** How full its pool is, for an error message. Left out: unknown. */
  readonly poolState?: string | undefined
  /** Sessions that its pool opens, at most. Left out: unknown. */
  readonly sessionsMax?: number | undefined
  /** Keeps one session of its pool free of transactions, until the returned function is called. */
  reserveSession?(): (() => void) | undefined

  /** What the resolver and operators use. */
  readonly inDoubt: PreparedBranches

  /** What operators ask. Left out: there is nothing to look at (databases that are only pretended). */
  readonly inspection?: DatabaseInspector

  /** Its lock waits. Left out: they are unknown, so it has no part in deadlocks that are found. */
  readonly lockWaits?: LockWaitSource

  /** Looks for what would make transactions fail later (feature off, wrong version, missing rights). Empty when all is well. */
  check(): Promise<readonly SetupProblem[]>
}

export interface BeginOptions {
  readonly signal?: AbortSignal | undefined
  /** Left out: the session's own. */
  readonly isolation?: IsolationLevel | undefined
}

/** As the SQL standard names them, and in its order. */
export const ISOLATION_LEVELS = ['read uncommitted', 'read committed', 'repeatable read', 'serializable'] as const

export type IsolationLevel = (typeof ISOLATION_LEVELS)[number]

export type ResourceKind = 'postgres' | 'mysql'

/** How a branch voted, or that the vote is unknown. */
export type PrepareResult =
  /** Prepared and durable. `evidence` helps to tell the outcome later (PostgreSQL: the xid). */
  | { readonly kind: 'commit'; readonly evidence: string | undefined }
  /** It wrote nothing, has been ended, and needs no phase two. */
  | { readonly kind: 'readOnly' }
  /** It can't commit and has been rolled back (or will be by its database). */
  | { readonly kind: 'abort'; readonly cause: Error }
  /** The connection was lost during PREPARE: it may be prepared. The transaction must abort, and the branch be settled by the resolver. */
  | { readonly kind: 'unknown'; readonly cause: Error }

/** The database session that does the work of one branch, and ends it. */
export interface BranchSession<Session> {
  readonly gid: Gid
  /** The driver's own client, inside the branch. Using it after the branch has ended throws BranchEndedError. */
  readonly session: Session
  /** The first error of any statement. A poisoned branch can only abort (databases.md: MySQL would prepare half a transaction). */
  readonly poisonedBy: Error | undefined
  /** Whether a statement is under way. At the callback's end that is work which was not awaited. Left out: unknown. */
  readonly isBusy?: boolean
  /** The database's own number of the session: a pid, a connection id. Left out: the driver does not tell. */
  readonly sessionId?: string | undefined
  /** Which statement is under way: the first is 1. Undefined while none is, or where it is unknown. */
  readonly underWay?: number | undefined
  /**
   * Whether it wrote nothing and locked something: what it keeps others away from may be in another database, so it is
   * committed behind the others. Left out: no.
   */
  readonly onlyLocks?: boolean
  /** Whether a statement asked for a lock, whatever else the branch did. Left out: no. */
  readonly hasLocks?: boolean
  /** Left out: a prepared branch keeps all its locks. */
  readonly unpreparedLocks?: UnpreparedLocks
  /**
   * Closes the session when the branch has ended, or keeps it for some seconds, rather than giving it back: a
   * coordinator was asked to end the statement that is under way, and may do so a little late, when the session would
   * be at work for another transaction.
   */
  closeAtEnd?(): void

  /** Admits no more statements; later ones throw BranchEndedError. For a call whose answer has left, long before `prepare`. */
  seal?(): void

  /** Whether `prepare` would vote read-only. Call it after `seal`. Never throws. Left out: unknown. */
  isReadOnly?(): Promise<boolean>

  /** Phase one. Ends the application's use of the session. Never throws for what a database answers. */
  prepare(): Promise<PrepareResult>

  /**
   * One-phase commit of a lone branch, without coordinator.
   *
   * @param waitMs how long the caller waits. A session that is still silent 30 s later counts as lost. Default: no limit
   * @throws BranchAbortedError when it was rolled back instead
   * @throws BranchOutcomeUnknownError when the connection was lost while it committed
   */
  commitOnePhase(waitMs?: number): Promise<void>

  /** Phase two after PREPARE. Repeats are harmless. @throws ResourceUnavailableError when it must be tried again */
  commit(): Promise<SettleResult>

  /** Rolls back, before or after PREPARE. Repeats are harmless. @throws ResourceUnavailableError when it must be tried again */
  abort(): Promise<SettleResult>

  /**
   * Gives the session up without settling the branch, so that a resolver can: a prepared branch stays prepared, any other
   * is rolled back. MariaDB settles a prepared branch from elsewhere only when its session is closed. Never throws.
   */
  handOver(): Promise<void>
}

/** Lets a branch that only locked stay unprepared, in a database that releases locks at PREPARE. `abort` ends such a branch. */
export interface UnpreparedLocks {
  /** Whether the branch seems to have only locked, and PREPARE may release some of its locks. */
  readonly areLostAtPrepare: boolean
  /** Why the session has ended, and the locks with it. */
  readonly lost: Error | undefined
  /** Whether the database proves that the branch wrote nothing, and is still open. Call it after `seal`. Never throws. */
  wroteNothing(): Promise<boolean>
}

/** Something wrong that `check()` found, in plain words. */
export interface SetupProblem {
  /** `fatal`: transactions will fail; `warning`: they may lose a promise under a rare condition. */
  readonly severity: 'fatal' | 'warning'
  /** A stable word, for example `preparedTransactionsOff`. */
  readonly what: string
  /** What it means and what to do, one or two sentences. */
  readonly message: string
}
