import type { ClusterId, Gid } from '../../base/index.ts'
import type { Savepoint } from './branch/savepoints.ts'
import type { DatabaseServer } from './database-server.ts'
import type { DecidingSession, DecisionStore, DecisionStoreOptions } from './decisions/decision-store.ts'
import type { DatabaseInspector } from './inspection.ts'
import type { KeyedSession, KeyStore, KeyStoreOptions } from './keys/key-store.ts'
import type { LockWaitSource } from './lock-waits.ts'
import type { CommitOrdering, OrderedBranch, OrderingRequest } from './ordering/commit-ordering.ts'
import type { BranchIdentity, PreparedBranches, SettleResult } from './prepared-branches.ts'

/**
 * A database that takes part in transactions. It has two users:
 *
 * - the application (`begin` → `BranchSession`), which works in a branch, prepares it, and later commits or aborts it;
 * - the resolver (`PreparedBranches`), which finds and settles branches that an application left behind.
 *
 * Every SQL implementation runs the same contract suite (`lab/contracts/resource.contract.ts`).
 */
export interface Resource<Session, Kind extends string = ResourceKind> {
  /** The name under which coordinators know this database, for example `flights`. */
  readonly name: string
  readonly kind: Kind

  /**
   * Opens a branch on a session of its own. Statements that the application then sends through `branch.session` belong
   * to the branch. The session stays out of its pool until the branch has ended.
   *
   * @throws ResourceUnavailableError when no session was available; nothing was begun
   */
  begin(identity: BranchIdentity, options?: BeginOptions): Promise<BranchSession<Session>>

  /** Describes the pool's usage for an error message, if known. */
  readonly poolState?: string | undefined
  /** The maximum size of the pool, if known. */
  readonly sessionsMax?: number | undefined
  /** Whether branches hold sessions of its pool, if known. */
  readonly hasBranches?: boolean | undefined
  /** Keeps one session of its pool free of transactions, until the returned function is called. */
  reserveSession?(): (() => void) | undefined
  /**
   * As `reserveSession`. Plain queries that wait for a prepared branch may still fill the pool, so `inDoubt` and `preparedBlockers` then
   * use a brief connection outside of it.
   */
  keepSpareSession?(): () => void

  /** Used by the resolver and by operators. */
  readonly inDoubt: PreparedBranches

  /** Absent if it shares its server with no other database, as far as recovery can tell. */
  readonly server?: DatabaseServer

  /** Absent if it can't give the level `globally serializable`. */
  readonly ordering?: CommitOrdering

  /** Absent if it can't be a deciding database. Connects at first use. */
  decisionStore?(options: DecisionStoreOptions): DecisionStore

  /** Absent if it can't keep idempotency keys. Connects at first use. */
  keyStore?(options: KeyStoreOptions): KeyStore

  /** Diagnostics for operators. Absent in simulated databases. */
  readonly inspection?: DatabaseInspector

  /** If absent, deadlock detection does not cover this database. */
  readonly lockWaits?: LockWaitSource

  /**
   * Finds problems that would make transactions fail later: a disabled feature, a wrong version, missing privileges.
   */
  check(): Promise<readonly SetupProblem[]>
}

export interface BeginOptions {
  readonly signal?: AbortSignal | undefined
  /** Default: the session's level. */
  readonly isolation?: IsolationLevel | undefined
  /** Only with `serializable`, and after `CommitOrdering.admit`. */
  readonly ordering?: OrderingRequest
  /** Whether the branch may stay unprepared beside other branches. Then its caller asks `prepareObstacle` before PREPARE. */
  readonly mayStayUnprepared?: boolean
  /**
   * Whether the branch may take the pool's reserved session, without waiting for its turn. For a transaction's last branch, which runs
   * no statement of the application: the holders of all other sessions may be waiting for that transaction's locks.
   */
  readonly mayUseReserved?: boolean
  /** Whether the database's transaction may begin only with the branch's first statement. A failure to begin is then that statement's. */
  readonly mayDeferBegin?: boolean
  /** P7: the database ends the session, and so releases its locks, if that is idle for longer. A stricter setting stays. Default: no limit. */
  readonly idleMsMax?: number
  /** Whether the branch needs no witness row if it is prepared. MySQL writes one anyway, because it has no other evidence. */
  readonly needsNoWitness?: boolean
  /** How long a statement may wait for a lock, unless the session's limit is shorter. MySQL rounds it up to seconds. */
  readonly lockWaitMs?: number | undefined
  /** Whether another process ends the branch after PREPARE. The session then returns to its pool at `handOver`. */
  readonly detaches?: boolean
  /** Whether the open branch holds a lock by which `DecisionTables.isRunning` sees that its process lives. */
  readonly showsRunning?: boolean
}

const NAMES = Symbol.for('concordat.databaseNames')
const shared = globalThis as { [NAMES]?: Set<string> }
shared[NAMES] ??= new Set()

/** The names of all databases that this process has wrapped, with any copy of this package. */
export const databaseNames: Set<string> = shared[NAMES]

/** The levels of the SQL standard, weakest first. */
export const ISOLATION_LEVELS = ['read uncommitted', 'read committed', 'repeatable read', 'serializable'] as const

export type IsolationLevel = (typeof ISOLATION_LEVELS)[number]

/** The SQL databases. Programs switch on this type, so it must not grow. */
export type ResourceKind = 'postgres' | 'mysql'

/** Also MongoDB, which has no SQL and can't prepare: it can only decide a transaction, or be its only participant. */
export type AnyResource<Session> = Resource<Session, ResourceKind | 'mongodb'>

/** How a branch voted, or that the vote is unknown. */
export type PrepareResult =
  /** Prepared and durable. `evidence` helps to determine the outcome later (PostgreSQL: the xid). */
  | { readonly kind: 'commit'; readonly evidence: string | undefined }
  /** It wrote nothing, has been ended, and needs no phase two. */
  | { readonly kind: 'readOnly' }
  /** It can't commit and has been rolled back (or will be by its database). */
  | { readonly kind: 'abort'; readonly cause: Error }
  /**
   * The connection was lost during PREPARE: it may be prepared. The transaction must abort, and the branch be settled
   * by the resolver.
   */
  | { readonly kind: 'unknown'; readonly cause: Error }

/** The database session that does the work of one branch, and ends it. An application's own resource may have any part of a capability. */
export interface BranchSession<Session>
  extends Partial<DecidingSession & GatedSession & KeyedSession & LockingSession & VoteForecast & WatchedSession> {
  readonly gid: Gid
  /** The driver's own client, inside the branch. Using it after the branch has ended throws BranchEndedError. */
  readonly session: Session
  /**
   * The first error of any statement. A poisoned branch can only abort: MySQL would prepare half a transaction (see
   * databases.md).
   */
  readonly poisonedBy: Error | undefined
  /** The innermost open savepoint. */
  readonly savepoint?: Savepoint | undefined
  /** Absent if a prepared branch keeps all its locks. */
  readonly unpreparedLocks?: UnpreparedLocks
  /** Defined if it began with the option `ordering`. */
  readonly ordered?: OrderedBranch

  /** Gives the open branch the `gid` of another cluster. No effect where the server has been told the gid, as with XA. */
  rename?(cluster: ClusterId): void

  /**
   * Asks whether a rollback would leave a part of the work, and undoes nothing. It counts as a running statement, so call it before `seal`.
   * Later, it says whether a lost session may hide such a part. Never rejects. Absent if the database can roll everything back.
   */
  escapesOnAbort?(): Promise<boolean>

  /** With `showsRunning`: makes sure that the lock is held. PostgreSQL otherwise takes it with the first query or savepoint. */
  beginNow?(): Promise<void> | undefined

  /** Makes `prepare` vote commit even if the branch wrote nothing, so that `PreparedBranches.evidence` can tell how it ends. Call it before `prepare`. */
  leaveEvidence?(): void

  /** Phase one. Ends the application's use of the session. Database errors are returned, never thrown. */
  prepare(): Promise<PrepareResult>

  /**
   * One-phase commit of a transaction's only branch, without a coordinator.
   *
   * @param waitMs how long the caller waits. A session that is still silent 30 s later counts as lost. Default: no
   * limit
   * @throws BranchAbortedError when it was rolled back instead
   * @throws BranchOutcomeUnknownError when the connection was lost while it committed
   */
  commitOnePhase(waitMs?: number): Promise<void>

  /** Phase two, after PREPARE. Idempotent. @throws ResourceUnavailableError when it must be retried */
  commit(): Promise<SettleResult>

  /** Rolls back, before or after PREPARE. Idempotent. @throws ResourceUnavailableError when it must be retried */
  abort(): Promise<SettleResult>

  /**
   * Gives up the session and leaves the branch to the resolver: a prepared branch stays prepared, any other is rolled
   * back. MariaDB lets another session settle a prepared branch only after its own session is closed. Never throws.
   */
  handOver(): Promise<void>
}

/** A session that sees the application's statements, and so reveals work that was not awaited. */
interface GatedSession {
  /** Whether a statement is running. */
  readonly isBusy: boolean
  /** Whether streams are running, and nothing else. */
  readonly isOnlyStreaming: boolean
  /** Accepts no more statements; later ones throw BranchEndedError. A service calls it long before `prepare`. */
  seal(): void
}

/** A session that takes part in deadlock detection. */
interface WatchedSession {
  /** The server's id of the session (a pid or a connection id), if the driver reports it. */
  readonly sessionId: string | undefined
  /** The number of the running statement, from 1. */
  readonly underWay: number | undefined
  /**
   * When the branch ends, closes the session instead of returning it to the pool. A
   * coordinator was asked to cancel the running statement, and a late cancellation must not hit another transaction.
   */
  closeAtEnd(): void
  /** The running statement waits for a lock that is not about to be released, so a rollback stops it at once. */
  noteBlocked(): void
  /** Names the prepared branches that its running statement waits for, as a clause for an error message. Never rejects. */
  describeWait(): Promise<string | undefined> | undefined
  /**
   * The gids of the prepared branches of which its running statement is seen to wait for one. Never rejects.
   *
   * PostgreSQL is exact. InnoDB only shows that the holder of a row is prepared, so the result is every prepared branch of the server, and
   * the wait may be an earlier one if other clients poll InnoDB's tables. It is empty for a metadata lock, behind a proxy, and without the
   * privilege PROCESS (in MySQL also SELECT on performance_schema). Then only `lockWaitMs` ends the wait.
   */
  preparedBlockers(): Promise<readonly string[]>
}

/** A session that knows of explicit locks. They may protect data in another database, so it commits after the other branches. */
interface LockingSession {
  readonly hasLocks: boolean
  /** Whether it took locks but wrote nothing. */
  readonly onlyLocks: boolean
}

/** A session that can tell how it would vote. */
interface VoteForecast {
  /** True if a statement was not a SELECT or the like. */
  readonly mayHaveWritten: boolean
  /** After `prepare`, with `detaches`: whether it has sent a write, or a function is known to have written. Reads and locks don't count. */
  readonly hasWritten: boolean
  /** Whether it has sent only reads. Their functions may still have taken locks or sent notifications, which its database does not reveal. */
  readonly seemsReader: boolean
  /** Whether `prepare` would vote read-only. Call it after `seal`. Never throws. */
  isReadOnly(): Promise<boolean>
  /** Why the server would refuse PREPARE, and what to do, in full sentences. Nothing if it is known to accept it. */
  prepareObstacle(): Promise<string | undefined> | undefined
  /** Whether its writes will commit together with a witness row. If so, it no longer votes read-only. Call it before `prepare`. */
  promiseWitness(): boolean
}

/**
 * Lets a branch that only locked stay unprepared, in a database that releases locks at PREPARE. `abort` ends such a
 * branch.
 */
export interface UnpreparedLocks {
  /** Whether the branch seems to have only locked, and PREPARE may release some of its locks. */
  readonly areLostAtPrepare: boolean
  /** Why the session has ended, and the locks with it. */
  readonly lost: Error | undefined
  /**
   * Whether the database proves that the branch wrote nothing, and is still open. Call it after `seal`. Never throws.
   */
  wroteNothing(): Promise<boolean>
}

/** A problem that `check()` found. */
export interface SetupProblem {
  /** `fatal`: transactions will fail; `warning`: a guarantee may be lost under a rare condition. */
  readonly severity: 'fatal' | 'warning'
  /** A stable identifier, for example `preparedTransactionsOff`. */
  readonly what: string
  /** What it means and what to do, one or two sentences. */
  readonly message: string
}
