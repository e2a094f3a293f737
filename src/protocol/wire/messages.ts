import type { BranchId, ClusterId, NodeId, TraceContext, Txid } from '../../base/index.ts'
import type { BlockingSession, TransactionWait, WaitingTransaction } from '../lock-waits.ts'
import type { RaftMessage } from '../raft-messages.ts'
import type { BranchRecord, Claim, Decision, Knowledge, Vote } from '../transaction.ts'

/** The protocol's version. A newer minor version is accepted; an older one, or another major version, is refused. */
export const PROTOCOL_MAJOR = 1
export const PROTOCOL_MINOR = 5

/** The first minor version with claims (P9) in the log. */
export const CLAIMS_MINOR = 5

/**
 * The role of the side that dialled. `kv`: an application that looks for a key-value store, not for a
 * coordinator.
 */
export type PeerRole = 'peer' | 'client' | 'participant' | 'kv'

/** The first frame of the side that dialled. */
export interface Hello {
  readonly kind: 'hello'
  readonly protocolMajor: number
  readonly protocolMinor: number
  readonly role: PeerRole
  /** Undefined for a client that learns it from the welcome. */
  readonly clusterId: ClusterId | undefined
  /** The dialer's identity; only for role `peer`. */
  readonly node: NodeIdentity | undefined
  /** A name for logs and limits, for example that of the application. For role `kv`: the wanted participant. */
  readonly name: string
  /** A secret that gives the dialer a role. Sent only over private streams. */
  readonly token?: string
}

/** A coordinator's identity: its number, and the data directory with its log and votes. */
export interface NodeIdentity {
  readonly nodeId: NodeId
  /** Generated when the data directory was initialized. Reveals an empty or foreign directory under a known id. */
  readonly storeId: string
  /** The last durable log index in that directory. Reveals an older copy of it. */
  readonly durableIndex: number
  /** The process that runs as this node now. */
  readonly run?: NodeRun
}

/** One run of a coordinator's process. */
export interface NodeRun {
  /** A random number from the start of the process. Distinguishes two processes that run on copies of one directory. */
  readonly incarnation: number
  /** The node knows that it lost a part of its log or its votes. It does not count until it has caught up. */
  readonly doubtful: boolean
}

/** The answer of the side that listens, when it accepts. */
export interface Welcome {
  readonly kind: 'welcome'
  readonly protocolMajor: number
  readonly protocolMinor: number
  readonly clusterId: ClusterId
  readonly node: NodeIdentity
  readonly leader: LeaderHint | undefined
}

/** The answer when it does not; the connection closes after it. */
export interface Rejected {
  readonly kind: 'rejected'
  /** A stable code, for example `WRONG_CLUSTER`. */
  readonly code: string
  readonly message: string
}

/** The leader, as far as the sender knows. */
export interface LeaderHint {
  readonly nodeId: NodeId
  /** `host:port` for clients. */
  readonly address: string
}

/** Identifies a request on its connection; the reply has the same id. */
export type RequestId = number

/**
 * Limit of the waits in one report; if there are more, the oldest transactions are reported. Also the limit of the
 * blockers of one wait.
 */
export const WAITS_MAX = 1_000

/** Limit of the transactions in one report of running ones; if there are more, the oldest are reported. */
export const RUNNING_MAX = 10_000

/** Limit of the branches in doubt in one answer. */
export const IN_DOUBT_LISTED_MAX = 1_000

/** A branch that its participant has promised to commit, and that has not ended. */
export interface HeldBranch {
  readonly txid: Txid
  readonly branch: BranchId
  /** How long it has been in doubt; undefined where the participant does not know. */
  readonly ageMs: number | undefined
  /**
   * The number of its locks, and of the transactions that wait for them; undefined where only the participant's own
   * database knows.
   */
  readonly holds: { readonly locks: number; readonly waiting: number } | undefined
}

export type ClientMessage =
  /**
   * Decide this transaction. Branches with a vote were prepared by the client (unsolicited vote); the others get
   * PREPARE. The same request with the same txid and branches gets the same answer from every coordinator.
   */
  | {
      readonly kind: 'commit'
      readonly requestId: RequestId
      readonly clusterId: ClusterId
      readonly txid: Txid
      readonly timeoutMs: number
      readonly branches: readonly BranchRecord[]
      /** The caller's span, if it is sampled. */
      readonly trace?: TraceContext | undefined
    }
  /** Durably decide abort, and send the decision to the branches. */
  | {
      readonly kind: 'abort'
      readonly requestId: RequestId
      readonly clusterId: ClusterId
      readonly txid: Txid
      readonly participant: string | undefined
      readonly branches: readonly BranchRecord[]
    }
  /** These branches carried out the decision. One-way. */
  | { readonly kind: 'ack'; readonly txid: Txid; readonly branches: readonly BranchId[] }
  /**
   * Ask for a transaction's outcome. With `settle`, an unknown transaction is durably aborted before the answer (P5);
   * without it, nothing changes.
   */
  | {
      readonly kind: 'inquire'
      readonly requestId: RequestId
      readonly clusterId: ClusterId
      readonly txid: Txid
      readonly settle: boolean
    }
  /** An operator's request: method and JSON. */
  | { readonly kind: 'admin'; readonly requestId: RequestId; readonly method: string; readonly json: string }
  /** A participant's vote (branches of services and key-value stores). */
  | {
      readonly kind: 'vote'
      readonly txid: Txid
      readonly branch: BranchId
      readonly vote: Vote
      readonly evidence: string | undefined
    }
  /**
   * A participant's branch had already ended against the decision, or does not exist (`none`). The decision was not
   * carried out. One-way.
   */
  | {
      readonly kind: 'heuristic'
      readonly txid: Txid
      readonly branch: BranchId
      readonly found: 'committed' | 'aborted' | 'none'
    }
  /**
   * A participant's answer to askInDoubt: the first of `count` branches; the oldest ones, if the participant knows
   * their age.
   */
  | {
      readonly kind: 'inDoubt'
      readonly requestId: RequestId
      readonly count: number
      readonly branches: readonly HeldBranch[]
      /** Branches without a vote whose transaction's time is over. Not part of `count`. */
      readonly unvoted?: readonly HeldBranch[] | undefined
    }
  /**
   * A call to a key-value store (databases/kv defines the payload), or an entry for a replicated log
   * (consensus/replicated-log).
   */
  | { readonly kind: 'kvCall'; readonly requestId: RequestId; readonly payload: Uint8Array }
  /** All transactions of this application that wait for a lock now. Replaces the previous report. One-way. */
  | { readonly kind: 'waiting'; readonly transactions: readonly WaitingTransaction[] }
  /**
   * All transactions that this application has been running for longer than a moment. Replaces the previous report.
   * One-way.
   */
  | { readonly kind: 'running'; readonly txids: readonly Txid[] }
  /** All current waits in this key-value store. Replaces the previous report. One-way. */
  | { readonly kind: 'lockWaits'; readonly waits: readonly TransactionWait[] }
  /** Announces txids before their branches are prepared. It counts only in the log `logId`. */
  | ({
      readonly kind: 'claim'
      readonly requestId: RequestId
      readonly clusterId: ClusterId
      readonly logId: string | undefined
    } & Claim)

export type ServerMessage =
  /** The answer to commit, abort and inquire. */
  | {
      readonly kind: 'outcome'
      readonly requestId: RequestId
      readonly txid: Txid
      readonly outcome: Knowledge
      /** For an application's inquiry without `settle`: the participants that have not acknowledged the commit. */
      readonly uncommitted?: readonly string[] | undefined
    }
  /**
   * The request was refused and had no effect. Exception: with the code OUTCOME_PENDING it may still take effect; ask
   * again.
   */
  | {
      readonly kind: 'refused'
      readonly requestId: RequestId
      readonly code: string
      readonly message: string
      readonly retryable: boolean
      readonly leader: LeaderHint | undefined
    }
  | { readonly kind: 'adminResult'; readonly requestId: RequestId; readonly json: string }
  /** Pushed to every client when the leader changes. */
  | { readonly kind: 'leader'; readonly leader: LeaderHint | undefined }
  /** PREPARE to a participant. */
  | {
      readonly kind: 'prepare'
      readonly txid: Txid
      readonly branch: BranchId
      readonly participant: string
      readonly timeoutMs: number
      /** The leader's span, if the transaction is sampled. */
      readonly trace?: TraceContext | undefined
    }
  /** GLOBAL-COMMIT or GLOBAL-ABORT to a participant. */
  | {
      readonly kind: 'decision'
      readonly txid: Txid
      readonly branch: BranchId
      readonly decision: Decision
      readonly trace?: TraceContext | undefined
    }
  /** Ask a participant for its branches in doubt, for an operator. Changes nothing. */
  | { readonly kind: 'askInDoubt'; readonly requestId: RequestId }
  /** The answer to kvCall. */
  | { readonly kind: 'kvAnswer'; readonly requestId: RequestId; readonly payload: Uint8Array }
  /** The transaction is part of a deadlock and must abort, if that statement is still waiting. */
  | {
      readonly kind: 'deadlock'
      readonly txid: Txid
      readonly branch: BranchId
      readonly statement: number
      /** A human-readable description of the deadlock. */
      readonly cycle: string
    }
  /** Only coordinators of 0.5.0 send it, to ask whose sessions these are. Clients ignore it. */
  | { readonly kind: 'blocking'; readonly sessions: readonly BlockingSession[] }
  /**
   * A commit named databases that are missing in this coordinator's configuration, so it cannot end branches that a
   * dead application leaves there.
   */
  | { readonly kind: 'unconfigured'; readonly databases: readonly string[]; readonly configured: readonly string[] }
  /**
   * The answer to `claim`: the id of this log. The claim was recorded if it named this id. Undefined: this log needs no
   * claims.
   */
  | { readonly kind: 'claimed'; readonly requestId: RequestId; readonly logId: string | undefined }

/** Limit of the names in each list of `unconfigured`. */
export const UNCONFIGURED_MAX = 100

/** Heartbeats. Node.js reports no error for a stopped or half-open peer, so silence must close the connection. */
export type HeartbeatMessage =
  { readonly kind: 'ping'; readonly nonce: number } | { readonly kind: 'pong'; readonly nonce: number }

export type HandshakeMessage = Hello | Welcome | Rejected

/** Everything that can travel in one frame. */
export type Message = HandshakeMessage | HeartbeatMessage | RaftMessage | ClientMessage | ServerMessage
