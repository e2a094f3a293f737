// The messages of Raft and the values in them. "§" cites the paper (Ongaro and Ousterhout, 2014), "thesis" Ongaro's
// dissertation. consensus/raft imports this file, so it must stay pure; wire/layouts.ts has the encoding.
import type { Brand, NodeId } from '../base/index.ts'

/** A Raft term (§5.1). 0 before the first election; below 2^53. */
export type Term = Brand<number, 'Term'>

/** A position in the replicated log, from 1; 0 is "before the log". Below 2^53. */
export type LogIndex = Brand<number, 'LogIndex'>

export const NO_INDEX = 0 as LogIndex
export const NO_TERM = 0 as Term

/** A `configuration` entry holds a whole new configuration (configuration-codec.ts). */
export const EntryKind = { noop: 0, command: 1, configuration: 2 } as const
export type EntryKind = (typeof EntryKind)[keyof typeof EntryKind]

/** One entry of the replicated log. */
export interface Entry {
  readonly term: Term
  readonly index: LogIndex
  readonly kind: EntryKind
  /** Opaque to Raft. Empty for a no-op. */
  readonly data: Uint8Array
}

/** The last entry that a snapshot covers. */
export interface SnapshotPosition {
  readonly index: LogIndex
  readonly term: Term
}

/** Everything that one Raft node sends to another. */
export type RaftMessage =
  | RequestVote
  | RequestVoteResponse
  | AppendEntries
  | AppendEntriesResponse
  | TimeoutNow
  | Rest
  | ReadIndexRequest
  | ReadIndexResponse
  | InstallSnapshot
  | InstallSnapshotResponse

/** The sender, the receiver and the sender's term. */
interface Envelope {
  readonly from: NodeId
  readonly to: NodeId
  readonly term: Term
}

/**
 * RequestVote (§5.2) or, with `preVote`, the question whether it would succeed (thesis §9.6). A pre-vote carries the
 * term in which the sender WOULD campaign.
 */
export interface RequestVote extends Envelope {
  readonly kind: 'requestVote'
  readonly preVote: boolean
  readonly lastLogIndex: LogIndex
  readonly lastLogTerm: Term
  /**
   * The leader itself requested this campaign (thesis §3.10), so the receiver votes even though it hears from a live
   * leader.
   */
  readonly leadershipTransfer: boolean
}

export interface RequestVoteResponse extends Envelope {
  readonly kind: 'requestVoteResponse'
  readonly preVote: boolean
  readonly voteGranted: boolean
  /** Set when a non-voting node refuses: the last entry that it knows to be committed (see learnCommit). */
  readonly committed: { readonly index: LogIndex; readonly term: Term } | undefined
}

/** AppendEntries (§5.3); without entries it is a heartbeat, a probe or a commit notice. */
export interface AppendEntries extends Envelope {
  readonly kind: 'appendEntries'
  readonly prevLogIndex: LogIndex
  readonly prevLogTerm: Term
  readonly entries: readonly Entry[]
  readonly leaderCommit: LogIndex
  /** The leader's latest round of leadership confirmation (ReadIndex, thesis §6.4); echoed by the response. */
  readonly readRound: number
}

export interface AppendEntriesResponse extends Envelope {
  readonly kind: 'appendEntriesResponse'
  readonly success: boolean
  /** On success: the log is durable and equals the leader's up to this index. On refusal: the refused prevLogIndex. */
  readonly matchIndex: LogIndex
  /**
   * On refusal: the index at which the leader may try next, found by conflict-term backtracking (§5.3, end;
   * etcd-io/raft "reject hint").
   */
  readonly hintIndex: LogIndex
  readonly hintTerm: Term
  readonly readRound: number
  /**
   * The sender lost a part of its log or its votes. The leader uses its answers only to send it the missing entries.
   * They do not count for commits, for reads or for check-quorum.
   */
  readonly doubtful: boolean
}

/** Leadership transfer (thesis §3.10): the receiver campaigns at once, without pre-vote. */
export interface TimeoutNow extends Envelope {
  readonly kind: 'timeoutNow'
}

/** The leader is idle and slows its heartbeats (resting.ts). */
export interface Rest extends Envelope {
  readonly kind: 'rest'
}

/** Identifies a read that a follower forwards to the leader. A node never uses one twice, not even after a restart. */
export type ReadKey = Brand<number, 'ReadKey'>

/** A follower asks its leader for an index at which linearizable reads may be served (thesis §6.4, end). */
export interface ReadIndexRequest extends Envelope {
  readonly kind: 'readIndex'
  readonly readKey: ReadKey
}

export interface ReadIndexResponse extends Envelope {
  readonly kind: 'readIndexResponse'
  readonly readKey: ReadKey
  /** False when the receiver is not the leader, or was deposed; `index` is meaningless then. */
  readonly granted: boolean
  readonly index: LogIndex
}

/**
 * One chunk of a snapshot (§7, Figure 13). The shells read and write chunks; the core only uses the fact that the
 * leader of its term sends them. An empty chunk at offset 0 asks how much of this snapshot the receiver already has.
 */
export interface InstallSnapshot extends Envelope {
  readonly kind: 'installSnapshot'
  readonly snapshot: SnapshotPosition
  /** Distinguishes snapshots at the same position, because each node takes its own. Derived from the content. */
  readonly snapshotId: number
  readonly totalBytes: number
  readonly offset: number
  readonly data: Uint8Array
  /** CRC-32 of `data`. */
  readonly checksum: number
}

export interface InstallSnapshotResponse extends Envelope {
  readonly kind: 'installSnapshotResponse'
  readonly snapshot: SnapshotPosition
  readonly snapshotId: number
  /** The offset at which the sender continues. */
  readonly receivedBytes: number
  /**
   * `installed`: the snapshot is durable and applied, or no longer needed; the logs match up to `snapshot.index`.
   * `refused`: the sender should start again later.
   */
  readonly status: 'receiving' | 'installed' | 'refused'
}
