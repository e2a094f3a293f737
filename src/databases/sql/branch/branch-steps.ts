import type { Gid } from '../../../base/index.ts'
import type { BlockerSearch } from '../blockers.ts'
import type { CommitRow, DeferredCommitRow, InsertResult } from '../decisions/decision-store.ts'
import type { CompleteKeyRow, KeyRow, Reservation } from '../keys/key-store.ts'
import type { Access, PooledSession } from '../pooled-session.ts'
import type { SettleResult } from '../prepared-branches.ts'
import type { PreparedSlotGate } from '../prepared-slot-gate.ts'
import type { PrepareResult } from '../resource.ts'
import type { Lendable } from './statement-gate.ts'
import type { StatementQueue } from './statement-queue.ts'

/** The command that ends a prepared branch. */
export type PhaseTwoVerb = 'COMMIT' | 'ROLLBACK'

/**
 * The steps that differ between databases. They only send statements and interpret results; `BranchLifecycle` alone
 * releases or closes the session.
 */
export interface BranchSteps<Session extends PooledSession> {
  /**
   * Whether only the preparing session can end a prepared branch, until it closes. Then `handOver` closes it, and no other session is
   * worth keeping for the next attempt: one that found the branch after a connection loss, or that received `busy`.
   */
  readonly sessionOwnsBranch: boolean
  /** How long after that session was closed another one may safely end the branch. Absent if no session will end it soon. */
  readonly closingMs?: number | undefined
  /** Whether `prepare` has found that a function wrote. */
  readonly hasHiddenWrite?: boolean
  /**
   * Phase one. On `abort` the branch is rolled back afterwards; on `readOnly` it has been ended already.
   *
   * @param leavesEvidence see `BranchSession.leaveEvidence`
   * @throws what the driver threw: a refusal is an abort, anything else leaves open whether the branch is prepared
   */
  prepare(held: Session, leavesEvidence: boolean): Promise<PrepareResult>
  /**
   * Whether `prepare` would vote read-only although the branch sent statements. Default: false. @throws what the driver
   * threw
   */
  isReadOnly?(held: Session): Promise<boolean>
  /** Converts a refused PREPARE into an error that explains it. */
  explainPrepare(refusal: unknown): Error
  /** See `VoteForecast`. */
  prepareObstacle?(held: Session): Promise<string | undefined> | undefined
  promiseWitness?(): boolean
  beginNow?(): Promise<void> | undefined
  /** Sets the gid under which the branch is prepared. Absent if the server knows the gid from the beginning. */
  rename?(gid: Gid): void
  /** See `DecisionStore`. @throws what the driver threw */
  insertCommitRow?(held: Session, table: string, row: CommitRow): Promise<InsertResult>
  /** See `DecisionStore`. */
  deferCommitRow?(table: string, row: CommitRow): DeferredCommitRow | undefined
  /** See `KeyStore.reserve`. @throws what the driver threw */
  reserveKey?(held: Session, table: string, row: KeyRow): Promise<Reservation>
  /** See `KeyStore.store`. */
  storeResult?(table: string, row: CompleteKeyRow): void
  /**
   * @returns an error if the result shows that the commit did not succeed
   * @throws what the driver threw: a refusal is an abort, anything else leaves the outcome unknown
   */
  commitOnePhase(held: Session): Promise<Error | undefined>
  /**
   * Checks from another session whether a one-phase commit with an unknown outcome took effect. Waits for it to end.
   *
   * @returns undefined if there is no evidence. Absent if the database never has any
   */
  wasCommitted?(session: Session): Promise<boolean | undefined>
  /** The branch's vote when the database lists it as prepared; undefined when it does not. */
  find(session: Session): Promise<PrepareResult | undefined>
  /** Phase two. @throws what the driver threw when the answer is not a `SettleResult` */
  finish(session: Session, verb: PhaseTwoVerb): Promise<SettleResult>
  /**
   * Rolls back an unprepared branch.
   * @throws what the driver threw; the session is then closed, and the server does it
   */
  rollBack(held: Session): Promise<void>
}

export interface BranchParts<Client, Session extends PooledSession> {
  readonly gid: Gid
  /** Creates the driver's client as the application sees it. Plain calls use `lendable` instead, which is cheaper. */
  readonly guard: () => Client
  readonly lendable?: Lendable | undefined
  readonly queue: StatementQueue
  readonly access: Access<Session>
  /** The session in which the branch has begun. */
  readonly held: Session
  readonly steps: BranchSteps<Session>
  /** Whether the driver's session id is the server's own, rather than a proxy's. */
  readonly hasServerSessionId: boolean
  readonly blockers?: BlockerSearch
  /** Counts the branches of this process that are prepared. */
  readonly slots?: Pick<PreparedSlotGate, 'increment' | 'decrement'> | undefined
  /** A separate source of sessions for phase two. If set, the branch's own session is released after PREPARE. */
  readonly phaseTwo?: { acquire(): Promise<Session> } | undefined
}
