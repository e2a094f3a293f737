import type { MemberProblem } from '../../consensus/decision-log/index.ts'
import type { ActivityHistory } from './activity.ts'

/** The answer to `status`: one coordinator's own view. Times in milliseconds, sizes in bytes. */
export interface NodeStatus {
  readonly cluster: string
  readonly node: number
  readonly version: string
  readonly uptimeMs: number
  readonly residentBytes: number
  /** Its clock when it answered, in ms since 1970. */
  readonly wallMs: number
  readonly role: 'follower' | 'preCandidate' | 'candidate' | 'leader'
  /** This node leads and has applied everything before its term, so it makes decisions. */
  readonly serving: boolean
  readonly leader: number | undefined
  readonly term: number
  readonly commitIndex: number
  readonly lastApplied: number
  readonly lastIndex: number
  readonly log: {
    readonly bytesOnDisk: number
    readonly spaceLow: boolean
    /** When the newest snapshot was taken, in ms since 1970. Undefined without one. */
    readonly snapshotAtMs?: number
    /** The log is in etcd: one coordinator is enough to decide. Undefined for the coordinators' own log. */
    readonly kind?: 'etcd'
  }
  /** This node was removed from the fleet and must be stopped. */
  readonly removed: boolean
  /** Members as this node sees them; match and lag only on the leader. */
  readonly members: readonly MemberStatus[]
  readonly transactions: TransactionCounts
  /** Decision statistics of the last minute. Only on a leader with an HTTP gateway. */
  readonly rates?: DecisionRates
  /** Only if it was requested, and only from a coordinator with an HTTP gateway. */
  readonly history?: ActivityHistory
  /** Distributed deadlocks found since the start, and transactions now waiting for locks. */
  readonly deadlocks: { readonly found: number; readonly waiting: number }
  /**
   * Unknown transactions from this span (ms since 1970) can be decided only by an operator, because a
   * part of the log was lost.
   */
  readonly guard: { readonly fromMs: number; readonly beforeMs: number } | undefined
  /** Distinguishes this log from others with the same cluster name. Null until a leader has recorded it. */
  readonly logId: string | null
  /** The resources with prepared branches that only an operator can end. Only on the leader. */
  readonly orphans: readonly { readonly name: string; readonly count: number }[]
  /** Only on the leader: it runs the resolver. */
  readonly resources: readonly ResourceStatus[]
  /** The configured databases. */
  readonly configured: readonly ConfiguredResource[]
  /** Unconfigured databases with old decided branches. Only on the leader. */
  readonly unconfigured: readonly { readonly name: string; readonly branches: number }[]
  /** Services and key-value stores that this node knows. */
  readonly participants: readonly ParticipantStatus[]
  /** Equal on coordinators with the same access rules. */
  readonly accessDigest: string
  /** A leader of release 0.5.0 refuses overrides unless every member reports `settlements`. */
  readonly features: readonly string[]
}

/** A database in a coordinator's configuration. */
export interface ConfiguredResource {
  readonly name: string
  readonly kind: 'postgres' | 'mysql'
  /** `host:port/database`, without user and password. */
  readonly place: string
}

export interface ParticipantStatus {
  readonly name: string
  /** The number of instances connected to this node. */
  readonly instances: number
  /** Decisions without acknowledgement for more than a second. Undefined if there are none, and on followers. */
  readonly late?: LateDecisions
}

export interface MemberStatus {
  readonly node: number
  readonly role: 'voter' | 'learner' | 'leaving'
  readonly address: string
  readonly connected: boolean
  /** It answered recently. Only the leader knows this. */
  readonly alive?: boolean | undefined
  /** Entries that this member has not acknowledged yet. */
  readonly lag: number | undefined
  /** Why it should not lead, as reported by the members. */
  readonly problems?: readonly MemberProblem[]
}

export interface TransactionCounts {
  /** Undecided, because votes are missing. */
  readonly preparing: number
  /** Decided, but not acknowledged by every branch. */
  readonly decided: number
  /** Finished and remembered. */
  readonly finished: number
  readonly committed: number
  readonly aborted: number
  /** Branches that did not end as decided, or whose result is unknown. They need an operator. */
  readonly heuristics: number
  /** Unacknowledged overrides that are against the decision or have no result. */
  readonly settlements: number
}

export interface ResourceStatus {
  readonly name: string
  /** Undefined before the first scan, and if the last scan failed. */
  readonly inDoubt?: number
  readonly oldestMs: number | undefined
  /** Why it can't be read, or why transactions fail on it until an operator changes its settings. */
  readonly error: string | undefined
}

/** Overdue acknowledgements of one participant. */
export interface LateDecisions {
  readonly count: number
  /** How long the leader has known the oldest of them. */
  readonly oldestMs: number
}

/** The leader's decision statistics for the last minute. */
export interface DecisionRates {
  readonly perSecond: number
  /** 0 to 1. */
  readonly abortedShare: number
  /** The p99 latency from request to decision. Undefined if there was no request. */
  readonly p99Ms: number | undefined
}
