import { ConcordatError, type IssuerId, type Txid } from '../../../base/index.ts'
import type { Claim } from '../../../protocol/index.ts'

/**
 * The tables in which a deciding database keeps decisions (docs/internals/deciding-database.md). A store only reads and writes rows.
 * The rules are in `client/deciding-database`. Every implementation runs `lab/contracts/decision-store.contract.ts`.
 */
export interface DecisionStore {
  /** Statements that create the tables, for a migration. */
  readonly schema: string

  /**
   * Runs `work` in a transaction of its own on one server. Resolves only when that transaction is as durable as a decision, also on a
   * synchronous standby. Finds the tables first, and creates them if that is allowed.
   *
   * @throws DecisionTablesError, ResourceUnavailableError, ResourceMisconfiguredError; the work may have been committed
   */
  transact<T>(work: (tables: DecisionTables) => Promise<T>): Promise<T>

  /**
   * Inserts a commit row in the open branch, which accepts no statements of the application afterwards. The row becomes visible when
   * the branch commits, and blocks `DecisionTables.lock` until the branch ends. Call it only after `transact` has succeeded once.
   *
   * @throws the database's error; then the branch must be rolled back
   */
  insertCommitRow(branch: DecidingSession, row: CommitRow): Promise<InsertResult>

  /**
   * Makes the branch's `commitOnePhase` insert the row in the same round trip, unless `insertCommitRow` is called before. If that insert
   * fails, the branch does not commit.
   *
   * @returns undefined if the branch can't do that
   */
  deferCommitRow?(branch: DecidingSession, row: CommitRow): DeferredCommitRow | undefined
  /** Whether `transact` has thrown because another session held a lock for too long. */
  isLockTimeout?(error: unknown): boolean
}

export interface DeferredCommitRow {
  /** Defined if `commitOnePhase` has failed because the row was refused. */
  readonly refusal: RefusedInsert | undefined
}

/** The session of a branch in a database that has a `DecisionStore`. */
export interface DecidingSession {
  /** Called by the store, which knows the table's qualified name. */
  insertCommitRow(table: string, row: CommitRow): Promise<InsertResult>
  deferCommitRow?(table: string, row: CommitRow): DeferredCommitRow | undefined
  /** Whether its commit has failed because the server terminated the session inside the transaction. */
  readonly wasTerminated?: boolean
}

export function canDecide(session: Partial<DecidingSession> | undefined): session is DecidingSession {
  return session?.insertCommitRow !== undefined
}

export interface DecisionStoreOptions {
  /** The name of the decision table. The names of the other two begin with it. */
  readonly table: string
  readonly create: boolean
  /** Replaces the advice to create missing tables. */
  readonly ifMissing?: string
}

export interface CommitRow {
  readonly txid: Txid
  /** The names of the transaction's other databases. */
  readonly others: readonly string[]
  /** Those of `others` in which its work commits together with a witness row. */
  readonly witnessed?: readonly string[] | undefined
  /** The `StoreState.server` on which the txid was claimed. */
  readonly server: string
  /** The database must end the branch if its session is silent for longer than this. */
  readonly idleMsMax: number
}

/**
 * Why a commit row was not inserted. The branch must be rolled back.
 *
 * - `duplicate`: an inquiry has written an abort row.
 * - `otherServer`: the branch is not on the server that has the claim.
 */
export type RefusedInsert = 'duplicate' | 'otherServer'
export type InsertResult = 'inserted' | RefusedInsert

/** The operations of one transaction on the tables. Reads see only committed rows, and wait for no lock. */
export interface DecisionTables {
  state(): Promise<StoreState>

  read(txid: Txid): Promise<DecisionRow | undefined>
  /** Whether a branch that began with `showsRunning` is open. It only saves needless aborts. Absent if the database can't tell. */
  isRunning?(txid: Txid): Promise<boolean>
  /**
   * Writes the transaction's row, so that the commit waits for a synchronous standby. If there is none, inserts an abort row.
   *
   * @param isProven whether to mark an abort row, new or not; see `DecisionRow`
   * @returns `locked` if a running transaction has inserted the row. Then `work` must return at once
   */
  lock(txid: Txid, isProven?: boolean): Promise<'commit' | 'abort' | 'locked'>
  /** Up to `limit` commit rows of txids that were made before `beforeMs`, in the order of their txids. */
  commitRows(after: Txid | undefined, beforeMs: number, limit: number): Promise<readonly DecisionRow[]>
  /** Deletes these rows if they are commit rows. */
  deleteCommitRows(txids: readonly Txid[]): Promise<void>
  raiseWatermark(beforeMs: number): Promise<void>
  /** Whether no process has begun a clean-up in the last `everyMs`. If so, records that this one begins. */
  takeTurn(everyMs: number): Promise<boolean>

  claimsOf(issuer: IssuerId): Promise<readonly StoredClaim[]>
  /** Inserts the claim. If one has the same issuer and `fromMs`, only raises its `beforeMs`. */
  putClaim(claim: StoredClaim): Promise<void>
  /** Up to `limit` claims that end before `beforeMs`, ordered by issuer, and with an issuer above `after`. */
  endedClaims(after: IssuerId | undefined, beforeMs: number, limit: number): Promise<readonly StoredClaim[]>
  /** Deletes those of the claims that have not been extended, in one round trip. There is at least one. */
  deleteClaims(claims: readonly Claim[]): Promise<void>
  /** Records every claim as made in `history`. */
  adoptClaims(history: History): Promise<void>
}

export interface DecisionRow {
  readonly txid: Txid
  readonly isCommitted: boolean
  readonly others: readonly string[]
  /** See `CommitRow`. Absent if there are none, and in the rows of earlier releases. */
  readonly witnessed?: readonly string[]
  /** An abort row that holds in every history of the tables. */
  readonly isProven?: true
}

export interface StoreState {
  /** Differs between a server and any copy of it that runs at the same time. It may change at a restart. */
  readonly server: string
  readonly history: History
  /** Commit rows of txids that were made before this time may have been deleted. */
  readonly watermarkMs: number
}

/** Identifies the past of the tables. If it changes, they may have lost rows. Both parts are printable ASCII without spaces or quotes. */
export interface History {
  /** Changes when the tables are recreated, and stays at a failover. */
  readonly tables: string
  /** Changes at a failover or a point-in-time recovery, and never returns. `HIDDEN_TIMELINE` if the server does not reveal it. */
  readonly timeline: string
}

export const HIDDEN_TIMELINE = 'hidden'

export interface StoredClaim extends Claim {
  readonly history: History
  /** The names of the other databases in which the issuer may prepare branches. */
  readonly others: readonly string[]
}

/** The tables of the deciding database are missing, have another version, or are not accessible. */
export class DecisionTablesError extends ConcordatError {
  readonly code = 'DECISION_TABLES_UNUSABLE'

  constructor(resource: string, what: string, options?: ErrorOptions) {
    super(`the decision tables in "${resource}" can't be used: ${what}`, options)
  }
}
