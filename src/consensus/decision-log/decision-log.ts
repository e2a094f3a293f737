import type { NodeId } from '../../base/index.ts'
import type { RaftStatus } from '../raft/index.ts'

/**
 * The `DecisionLog` seam: a totally ordered, durable log that all coordinators apply in the same way. Concordat's own
 * Raft implements it; an embedded coordinator is a group of one. Every implementation must pass one contract suite.
 */
export interface DecisionLog {
  /** Starts the log, which then calls `handler`. Calls are synchronous, in log order, and never overlap. */
  start(handler: DecisionLogHandler): Promise<void>

  /**
   * Appends `payload`. `accepted` means that it will be applied, or was lost when this node stopped leading, which
   * `handler.following` reports. A lost proposal may still be applied later under another leader, so its outcome is
   * unknown, not failed. The log keeps the array: do not change it afterwards.
   *
   * @throws ProposalTooLargeError when it is too large for a frame or a record
   */
  propose(payload: Uint8Array, options?: ProposeOptions): ProposeResult

  /**
   * Resolves when everything committed before this call has been applied here: a linearizable read (Raft thesis §6.4).
   * Every member answers: a follower asks the leader. The reads of a turn share one round.
   *
   * @throws NotLeaderError when no leader is known, or it stops leading before a majority has confirmed it
   */
  readBarrier(): Promise<void>

  status(): DecisionLogStatus

  /**
   * The minor protocol version of each member; undefined for one that this process has not seen. A member stops at a
   * record that it cannot read. A log without other members may omit this method.
   */
  memberMinors?(): readonly (number | undefined)[]

  /** Refuses further proposals and closes files and connections. */
  close(): Promise<void>
}

export interface ProposeOptions {
  /**
   * The payload belongs to a known transaction (its decision, its end), so it may use the space reserved on the disk.
   */
  readonly reserve?: boolean
}

export interface DecisionLogHandler {
  /**
   * Applies a committed payload. Must not throw: a state machine that cannot apply an entry must stop the process.
   *
   * @param term the term of the leader that wrote the entry. Only the built-in Raft passes it.
   */
  apply(payload: Uint8Array, index: number, term?: number): void
  /** This node leads and has applied everything committed before its term, so it may decide and answer. */
  leading(term: number): void
  /** This node does not lead, or no longer, or the known leader changed. */
  following(leader: NodeId | undefined): void
  /**
   * Returns a copy of the state at the last applied entry, in less than a tick. Entries are applied meanwhile.
   *
   * @throws FreezeFailedError: the built-in Raft continues without this snapshot
   */
  freeze(): FrozenState
  /** Begins to replace the state by one that `freeze` returned, here or on another node. */
  restore(): StateRestore
}

/** The state machine at one index, encoded piece by piece. Later entries do not change it. */
export interface FrozenState {
  /** The next piece, at most 64 KiB or one larger item; undefined after the last one. */
  next(): Uint8Array | undefined
  /** Frees the copy. Must be called after the last piece too. */
  close(): void
}

/** A state that is being restored. It takes effect only with `finish`. */
export interface StateRestore {
  /** Adds the next bytes, in pieces of any size. @throws CodecError for bytes that `freeze` did not produce */
  add(bytes: Uint8Array): void
  /**
   * Replaces the current state by the restored one. The built-in Raft waits if this returns a promise, and meanwhile
   * applies and freezes nothing.
   *
   * @throws CodecError when something is missing
   */
  finish(): void | Promise<void>
}

export type ProposeResult =
  | { readonly kind: 'accepted' }
  /**
   * `backPressure`: too many proposals are in progress, try again soon. `diskFull`: only the space reserved for
   * decisions is left.
   */
  | {
      readonly kind: 'refused'
      readonly reason: 'notLeader' | 'backPressure' | 'diskFull'
      readonly leader: NodeId | undefined
    }

/** The newest snapshot of a node. */
export interface SnapshotStatus {
  /** The last entry that it covers. */
  readonly index: number
  readonly term: number
  /** The size of the file. */
  readonly bytes: number
  /** The age by the wall clocks of the node that took it and of this node. */
  readonly ageMs: number
}

export interface DecisionLogStatus {
  readonly raft: RaftStatus
  readonly storeId: string
  readonly bytesOnDisk: number
  readonly spaceLow: boolean
  /** This node was removed from the group and no longer takes part. */
  readonly removed?: boolean
  /** The newest snapshot; undefined while there is none. */
  readonly snapshot?: SnapshotStatus | undefined
  /** Peers and whether a connection to each is up. */
  readonly peers: readonly { readonly nodeId: NodeId; readonly address: string; readonly connected: boolean }[]
}
