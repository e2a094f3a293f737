import type { BranchId, ClusterId, NodeId, TraceContext, Txid } from '../base/index.ts'
import type { WaitingTransaction, WaitListener } from './lock-waits.ts'
import type { RecoverySource } from './recovery-report.ts'
import type { BranchRecord, Claim, Knowledge, OverrideTarget } from './transaction.ts'

/** Asks for a decision. Same fields as the `commit` message on the wire. */
export interface CommitRequest {
  readonly clusterId: ClusterId
  readonly txid: Txid
  /** How long the coordinator may collect votes, from the request's arrival. */
  readonly timeoutMs: number
  /** How long the caller waits for the answer, if longer than `timeoutMs`. Only for the client; not sent. */
  readonly answerMs?: number
  readonly branches: readonly BranchRecord[]
  /** The caller's span, if it is sampled. */
  readonly trace?: TraceContext | undefined
}

/** Asks for a durable abort. */
export interface AbortRequest {
  readonly clusterId: ClusterId
  readonly txid: Txid
  /** The participant that caused it, if one did. */
  readonly participant: string | undefined
  readonly branches: readonly BranchRecord[]
}

export interface InquireRequest {
  readonly clusterId: ClusterId
  readonly txid: Txid
  /**
   * Whether an unknown transaction becomes aborted, durably, before the answer (P5), unless a connected application
   * reports that it runs it. Without this nothing changes.
   */
  readonly settle: boolean
  /** An operator requested the abort, so it also applies to a running transaction. */
  readonly isOrdered?: boolean
  /**
   * The service or store that asks about its branch. Without a decision, it receives an operator's override for that
   * branch.
   */
  readonly holder?: OverrideTarget | undefined
}

/** Announces txids before any branch of them is prepared (P9). */
export interface ClaimRequest extends Claim {
  readonly clusterId: ClusterId
  /** The log that is to record the claim. With another id, or none, the answer only reports the id. */
  readonly logId: string | undefined
}

export type ClaimReply =
  | {
      readonly kind: 'claimed'
      /**
       * The log that answered. It has recorded the claim if the request named it. Undefined: this log needs no claims.
       */
      readonly logId: string | undefined
      /** Another attempt of the request got no answer, so it may have reached the log that the request named. */
      readonly hasUnanswered?: boolean
    }
  | Refusal

/** The coordinator's answer to a request. */
export type Reply =
  | {
      readonly kind: 'outcome'
      readonly outcome: Knowledge
      /** See `Coordinator.inquireProgress`. */
      readonly uncommitted?: readonly string[] | undefined
    }
  | Refusal

/** A request that was not carried out. With the code OUTCOME_PENDING it may still take effect: ask again. */
export interface Refusal {
  readonly kind: 'refused'
  /** Stable, see docs/reference/errors.md. */
  readonly code: RefusalCode
  readonly message: string
  readonly retryable: boolean
  /** The leader to ask instead, if it is known. */
  readonly leader: NodeId | undefined
  /** The error of a deciding database. Never sent. */
  readonly cause?: Error
}

export type RefusalCode =
  /** Another coordinator is the leader, or there is none. Nothing was done. */
  | 'NOT_LEADER'
  /** The leadership was lost during the request, which may still take effect. Repeat it with the same txid. */
  | 'OUTCOME_PENDING'
  /** Too many transactions are open. Nothing was done. */
  | 'OVERLOADED'
  /** This application has too many transactions open at this coordinator. Nothing was done. */
  | 'CLIENT_OVER_QUOTA'
  /** Only the space reserved for decisions is left on the disk: new transactions are refused. */
  | 'DISK_FULL'
  /** The request names another cluster. */
  | 'WRONG_CLUSTER'
  /** The txid is older than the watermark, so it can't be committed any more. */
  | 'TXN_TOO_OLD'
  /**
   * The txid is more than an hour ahead of the leader's clock, so it could not be forgotten for as long. Nothing was
   * done.
   */
  | 'TXN_TOO_NEW'
  /** The transaction was not begun against this log, so this log does not decide it. Nothing was done. */
  | 'TXN_FOREIGN'
  /** The txid is known with other branches. */
  | 'TXN_OTHER_BRANCHES'
  /** A branch has no vote and can't be asked for one, no branch is named, or one is named twice. */
  | 'TXN_VOTES_INCOMPLETE'
  /** The coordinator is draining before it stops. */
  | 'SHUTTING_DOWN'
  /** The caller lacks the role for this. Nothing was done. */
  | 'ACCESS_DENIED'

/** The client's view of the coordinators. It is the same for a fleet and for a coordinator in the same process. */
export interface CoordinatorClient {
  /** The cluster's id, needed for gids. @throws CoordinatorUnavailableError when no coordinator answers in time */
  clusterId(options: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined }): Promise<ClusterId>
  /**
   * Follows the leader and repeats a request (same txid) until a coordinator answers or `timeoutMs` is over.
   * The answer is an outcome, or the last refusal. With the code OUTCOME_PENDING the outcome is unknown.
   */
  commit(request: CommitRequest): Promise<Reply>
  abort(request: AbortRequest, timeoutMs: number): Promise<Reply>
  inquire(request: InquireRequest, timeoutMs: number): Promise<Reply>
  /**
   * Repeated like `commit`. Without this method txids name no issuer, and a log can't distinguish them from those of
   * another fleet with the same name.
   */
  claim?(request: ClaimRequest, timeoutMs: number): Promise<ClaimReply>
  /** The `tenantsName` of each server on which the leader recovers tenants. Without this method there is none. */
  tenantServers?(timeoutMs: number): Promise<readonly string[] | Refusal>
  /**
   * The databases in which the leader can end branches, those of executions included. A leader of release 0.5.0, which does not see
   * executions, gives a refusal that is not retryable.
   */
  configuredDatabases?(timeoutMs: number): Promise<readonly string[] | Refusal>
  /** Without it, `Concordat.resolve()` and `Concordat.oldestInDoubtMs` are refused. */
  readonly recovery?: RecoverySource
  /** Describes, for an error message, why no leader answers. */
  describe?(): string
  /** One-way. Repeated automatically after a change of the leader. */
  ack(txid: Txid, branches: readonly BranchId[]): void
  /** From now on `listener` receives questions about waits. Without this method, deadlocks are not detected. */
  listen?(listener: WaitListener): void
  /**
   * Reports all transactions of this process that wait for a lock now; an empty list when none does any more. One-way,
   * to be repeated ten times a second.
   */
  waiting?(transactions: readonly WaitingTransaction[]): void
  /**
   * Reports the transactions that this process has been running for more than a moment. Replaces the previous report.
   * One-way.
   */
  running?(txids: readonly Txid[]): void
  close(): Promise<void>
}

/** What coordinators and a deciding database have in common: both own txids and know outcomes. Only coordinators take requests to decide. */
export type OutcomeSource = Omit<CoordinatorClient, 'commit' | 'abort' | 'ack'>
