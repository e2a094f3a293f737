import type { Brand, NodeId } from '../../base/index.ts'
import type {
  Entry,
  InstallSnapshot,
  InstallSnapshotResponse,
  LogIndex,
  RaftMessage,
  ReadKey,
  SnapshotPosition,
  Term,
} from '../../protocol/raft-messages.ts'

/**
 * The number of a write effect within one run of a node. An index would not identify a write (ABA): an entry can be
 * written twice at one index.
 */
export type WriteId = Brand<number, 'WriteId'>

/** Identifies a linearizable read that the shell requested. */
export type ReadId = Brand<number, 'ReadId'>

/** Identifies a request to load entries from disk. */
export type LoadId = Brand<number, 'LoadId'>

/** Must be on disk before a vote or an acknowledgement leaves the node (Figure 2, "persistent state"). */
export interface HardState {
  readonly currentTerm: Term
  readonly votedFor: NodeId | undefined
  /**
   * A lower bound of the commit index. Written along with every configuration entry, so that a restarted node has
   * applied all configurations but the newest before it campaigns. Configurations take effect when applied, so a node
   * that is two configurations behind could win with a quorum that does not overlap the current one (etcd-io/raft
   * persists the commit index for this reason too).
   */
  readonly commitIndex: LogIndex
}

/** The members. Immutable: applying a configuration entry replaces it (as in etcd-io/raft). */
export interface Configuration {
  /** Nodes whose votes and acknowledgements count. */
  readonly voters: readonly NodeId[]
  /**
   * The voters of the previous configuration during a joint change, otherwise empty. While the configuration is joint,
   * elections, commits and reads need a majority of both sets (thesis §4.3).
   */
  readonly votersOutgoing: readonly NodeId[]
  /** Nodes that receive the log but do not count. */
  readonly learners: readonly NodeId[]
  /** Outgoing voters that become learners when the joint configuration ends. */
  readonly learnersNext: readonly NodeId[]
  /**
   * Learners that were voters until they lost a part of their log. The leader promotes them again as soon as they have
   * caught up.
   */
  readonly rebuilding: readonly NodeId[]
  /** Ids of removed nodes. An id is never reused, because messages with its old promises may still be in transit. */
  readonly retired: readonly NodeId[]
}

/**
 * The members that an operator wants. Adding or removing one voter is a simple change; anything else is a joint change.
 */
export interface ConfigurationTarget {
  readonly voters: readonly NodeId[]
  readonly learners: readonly NodeId[]
}

/** Consecutive entries of one term. Raft keeps only this in memory for entries whose bytes are on disk. */
export interface TermRun {
  readonly term: Term
  readonly firstIndex: LogIndex
}

// ------------------------------------------------------------------ events

export type RaftEvent =
  | { readonly kind: 'tick' }
  | { readonly kind: 'receive'; readonly message: RaftMessage }
  /** Append these commands (leader only). The leader takes all of them or none. */
  | { readonly kind: 'propose'; readonly proposals: readonly Uint8Array[] }
  /** Request an index at which a linearizable read may be served. */
  | { readonly kind: 'read'; readonly readId: ReadId }
  /**
   * A write effect is durable, and so are all earlier ones: writes complete in order, so after a group commit the shell
   * reports only the last one. `term` is that of the effect.
   */
  | { readonly kind: 'written'; readonly writeId: WriteId; readonly term: Term }
  /** The entries that a `load` effect requested: at least the first one, possibly fewer than requested. */
  | { readonly kind: 'loaded'; readonly loadId: LoadId; readonly entries: readonly Entry[] }
  /**
   * The connection to this peer broke: stop pipelining to it and probe instead. If the peer is the leader that this
   * node follows, this node campaigns soon.
   */
  | { readonly kind: 'unreachable'; readonly peer: NodeId }
  /**
   * Change the members (leader only). `context` belongs to the shell (addresses) and travels with the configuration.
   * `force` skips two checks: that new voters have caught up, and that the target differs from the current members
   * (`context` alone may differ). Raft's own restrictions always apply.
   */
  | {
      readonly kind: 'changeConfiguration'
      readonly target: ConfigurationTarget
      readonly context: Uint8Array
      readonly force: boolean
    }
  /** Transfer the leadership to this voter, or to the most up-to-date one. */
  | { readonly kind: 'transferLeadership'; readonly to: NodeId | undefined }
  /**
   * Whether other voters are more fit to lead than this node. While it is so, this node campaigns later than they do.
   */
  | { readonly kind: 'deferCampaign'; readonly isBehind: boolean }
  /**
   * Whether a leader without work may send fewer heartbeats. Only when every member knows the message `rest`, and no
   * transaction needs a new leader soon.
   */
  | { readonly kind: 'permitRest'; readonly isPermitted: boolean }
  /** A durable snapshot covers the log at least up to `through`, so Raft may forget the log up to there. */
  | { readonly kind: 'compact'; readonly through: LogIndex }
  /** The shell could not send the snapshot that `sendSnapshot` requested. Raft requests it again later. */
  | { readonly kind: 'snapshotFailed'; readonly to: NodeId; readonly term: Term }
  /**
   * The shell stored the chunk of a `storeChunk` effect, or found it useless. `receivedBytes` says how much of the
   * snapshot is here.
   */
  | {
      readonly kind: 'chunkStored'
      readonly from: NodeId
      readonly term: Term
      readonly snapshot: SnapshotPosition
      readonly snapshotId: number
      readonly receivedBytes: number
      /** The whole snapshot is durable and checked, but not installed yet. */
      readonly complete: boolean
    }
  /** `installSnapshot` is done and durable: the state machine and the log begin at this snapshot. */
  | {
      readonly kind: 'snapshotInstalled'
      readonly snapshot: SnapshotPosition
      readonly configuration: Configuration
    }
  /** `installSnapshot` failed, and nothing changed on disk. */
  | { readonly kind: 'snapshotRejected'; readonly snapshot: SnapshotPosition }
  /** `forgetDoubt` is done and durable. */
  | { readonly kind: 'doubtForgotten' }

// ----------------------------------------------------------------- effects

/**
 * What the shell must do, in the given order. Effects are plain values: this union lists everything that Raft can
 * request.
 */
export type RaftEffect =
  | WriteEffect
  /** Send now; nothing needs to be durable first. */
  | { readonly kind: 'send'; readonly message: RaftMessage }
  /** Apply these committed entries, in order. Each index appears exactly once in a run of the node. */
  | { readonly kind: 'apply'; readonly entries: readonly Entry[] }
  /**
   * Load the entries `from`..`to` (inclusive) from disk and answer with `loaded`. The shell may stop early after
   * `bytesMax`.
   */
  | {
      readonly kind: 'load'
      readonly loadId: LoadId
      readonly from: LogIndex
      readonly to: LogIndex
      readonly bytesMax: number
    }
  /**
   * The leader appended the proposals of this `propose` from `firstIndex` on, in `term`. They will commit, or a later
   * leader may discard them.
   */
  | { readonly kind: 'proposed'; readonly firstIndex: LogIndex; readonly term: Term; readonly count: number }
  | { readonly kind: 'proposalRefused'; readonly reason: ProposalRefusal; readonly leader: NodeId | undefined }
  /** Serve the read once `index` is applied. */
  | { readonly kind: 'readReady'; readonly readId: ReadId; readonly index: LogIndex }
  /**
   * A configuration entry was applied, so its configuration is now in force. This effect comes between the `apply`
   * effects, right after the one with its entry. The context is empty when the leader made the change by itself (it
   * left a joint configuration, rebuilt a node with a lost log or confirmed a change): then the shell keeps the context
   * that it has.
   */
  | {
      readonly kind: 'configurationChanged'
      readonly configuration: Configuration
      readonly context: Uint8Array
      readonly index: LogIndex
      /**
       * The same configuration was already in force, so a quorum of it now knows that durably: the change is done. Only
       * now may the removed nodes be switched off.
       */
      readonly confirmed: boolean
    }
  /**
   * The leader appended the change at `index`. It leaves a joint configuration by itself, and confirms the new one once
   * that is in force.
   */
  | { readonly kind: 'configurationProposed'; readonly index: LogIndex; readonly term: Term }
  | {
      readonly kind: 'configurationRefused'
      readonly reason: ConfigurationRefusal
      readonly leader: NodeId | undefined
      /** The nodes that the reason is about. */
      readonly nodes: readonly NodeId[]
    }
  /** The transfer can't begin (`busy`: another one is in progress), or did not succeed within an election timeout. */
  | { readonly kind: 'transferFailed'; readonly reason: 'notLeader' | 'busy' | 'noTarget' | 'timeout' }
  /**
   * This follower needs compacted entries: stream it the newest snapshot. This replaces an earlier stream to the same
   * follower. Streams end when this node stops leading, and when the follower is removed.
   */
  | { readonly kind: 'sendSnapshot'; readonly to: NodeId; readonly term: Term }
  /**
   * A follower answered a chunk: the sender may continue at `receivedBytes`. `installed` and `refused` end the stream.
   */
  | { readonly kind: 'chunkAcknowledged'; readonly response: InstallSnapshotResponse }
  /** Store this chunk and answer with `chunkStored`. */
  | { readonly kind: 'storeChunk'; readonly message: InstallSnapshot }
  /**
   * Install the complete snapshot: durably begin the log at it, replace the state machine, then answer with
   * `snapshotInstalled`. The old log is discarded as a whole; a log that has the snapshot's last entry never gets this
   * effect. Earlier writes complete first. Entries handed to `apply` earlier are part of the snapshot.
   */
  | { readonly kind: 'installSnapshot'; readonly snapshot: SnapshotPosition; readonly snapshotId: number }
  /** This node's log is complete again: durably clear the lost-log mark, then answer with `doubtForgotten`. */
  | { readonly kind: 'forgetDoubt' }
  | {
      readonly kind: 'readRefused'
      readonly readId: ReadId
      readonly reason: 'notLeader' | 'leadershipLost'
      readonly leader: NodeId | undefined
    }
  /** Role, term or known leader changed. */
  | { readonly kind: 'roleChanged'; readonly role: Role; readonly term: Term; readonly leader: NodeId | undefined }
  /**
   * The no-op of this leader's term is committed, and was handed to `apply` before this effect: from now on the leader
   * may decide and answer.
   */
  | { readonly kind: 'serving'; readonly term: Term }

/**
 * Write to the durable log. Then, and only then, send `unlocks` and answer with `written`. Because the messages belong
 * to the write, the core cannot express "send before durable".
 */
export interface WriteEffect {
  readonly kind: 'write'
  readonly writeId: WriteId
  readonly term: Term
  /** Set when it changed; written before the entries. */
  readonly hardState: HardState | undefined
  /** Consecutive. If the first index is already written, these entries replace it and everything after it (§5.3). */
  readonly entries: readonly Entry[]
  readonly unlocks: readonly RaftMessage[]
}

/** `backPressure`: too many uncommitted bytes, try again soon. `transferring`: the leadership is being handed over. */
export type ProposalRefusal = 'notLeader' | 'backPressure' | 'transferring'

/** Why members can't be changed now. */
export type ConfigurationRefusal =
  | 'notLeader'
  /**
   * The leader's no-op is not applied yet: an earlier leader's change might be uncommitted (Ongaro, raft-dev, 2015).
   */
  | 'notServing'
  /** Another change is not yet applied or confirmed, or the configuration is still joint. */
  | 'changePending'
  | 'transferring'
  /** The target names a node twice, or no voter. */
  | 'malformed'
  /** The target names the id of a removed node. */
  | 'retired'
  /** A new voter must first be a learner that has caught up. */
  | 'notCaughtUp'
  /** The target equals the configuration in force. */
  | 'unchanged'

export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader'

// ----------------------------------------------------------- configuration

/** How a Raft node behaves. Times are in ticks of the shell's clock. */
export interface RaftOptions {
  readonly nodeId: NodeId
  readonly configuration: Configuration
  /**
   * The node draws a new timeout from [electionTimeoutTicks, 2 × electionTimeoutTicks) at each role change and election
   * (§5.2).
   */
  readonly electionTimeoutTicks: number
  readonly heartbeatTicks: number
  /** Seeds the election timeouts; different on each node. */
  readonly seed: number
  /**
   * Keys of forwarded reads count up from here. Random in each run of a node, so that a late answer to a read of an
   * earlier run is never taken for the answer to a read of this run.
   */
  readonly firstReadKey: ReadKey
  /** Limit of unanswered AppendEntries per follower. */
  readonly inFlightMessagesMax: number
  readonly inFlightBytesMax: number
  /**
   * Limit of entry bytes (`entryBytes`: data and a fixed overhead) in one AppendEntries. A larger entry is sent alone.
   */
  readonly messageBytesMax: number
  /**
   * Limit of uncommitted entry bytes of this leader's term. The leader refuses a `propose` that would exceed it, but
   * takes one of any size when nothing is uncommitted.
   */
  readonly uncommittedBytesMax: number
  /**
   * Limit of entry bytes kept in memory for replication; older entries are loaded from disk. Entries that are not yet
   * durable or not yet applied stay in memory regardless.
   */
  readonly cacheBytesMax: number
  /** Followers that commits do not wait for get their entries in batches (batching.ts). Default false. */
  readonly batchesSpareFollowers?: boolean
}

/** What the durable log held at start-up. The entries themselves stay on disk until the node needs them. */
export interface RecoveredState {
  readonly hardState: HardState
  /**
   * The log begins after this entry; 0/0 when it was never compacted. Never above `lastApplied`. Its term may be higher
   * than that of the hard state after a crash between writing a snapshot and writing the log.
   */
  readonly baseIndex: LogIndex
  readonly baseTerm: Term
  /** Runs of equal terms from baseIndex + 1 on, ascending. */
  readonly termRuns: readonly TermRun[]
  readonly lastIndex: LogIndex
  /** The index of the snapshot from which the state machine was restored, or 0. */
  readonly lastApplied: LogIndex
  /**
   * The lost-log mark (lost-log.ts): damage destroyed a part of the log, or the vote. This node neither votes nor
   * counts until the leader has made it a learner, it has caught up, and it is a voter again.
   */
  readonly doubtful: boolean
}

/** A view for status pages and tests. */
export interface RaftStatus {
  readonly nodeId: NodeId
  readonly role: Role
  readonly currentTerm: Term
  readonly votedFor: NodeId | undefined
  readonly leader: NodeId | undefined
  readonly commitIndex: LogIndex
  readonly lastApplied: LogIndex
  readonly lastIndex: LogIndex
  /** The highest index durable on this node. */
  readonly durableIndex: LogIndex
  /** True when this node is leader and its own term's no-op is committed. */
  readonly serving: boolean
  /** True when this node has led for less than an election timeout: a live follower may not have answered yet. */
  readonly isNewLeader: boolean
  readonly uncommittedBytes: number
  /** The log begins after this entry. */
  readonly baseIndex: LogIndex
  readonly configuration: Configuration
  /**
   * Only on the leader: a change is not applied or not confirmed, or the configuration is joint. The leader takes no
   * other change meanwhile.
   */
  readonly changePending: boolean
  readonly doubtful: boolean
  readonly transferTarget: NodeId | undefined
  /** Only on the leader. */
  readonly followers: readonly {
    readonly nodeId: NodeId
    readonly matchIndex: LogIndex
    readonly nextIndex: LogIndex
    readonly state: 'probe' | 'replicate' | 'loading' | 'snapshot'
    readonly recentlyActive: boolean
    readonly doubtful: boolean
  }[]
}
