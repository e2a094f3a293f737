import { type Clock, type NodeId, waitAtMost } from '../../base/index.ts'
import type { Connection, Hello, NodeIdentity, Rejected } from '../../protocol/wire/index.ts'
import type { DecisionLog } from './decision-log.ts'
import { NotLeaderError } from './errors.ts'
import type { ChangeOptions, MembersRequest } from './members-request.ts'
import type { MembersView } from './members-view.ts'
import type { SnapshotStream } from './snapshot-stream.ts'

/**
 * What a coordinator process needs from its log besides decisions: membership, leadership transfer, planned shutdown,
 * peer connections and backups. `Replica` implements it with the built-in Raft, `EtcdLog` with etcd.
 *
 * The process owns the listener. It passes each hello with role `peer` to `acceptPeer`, answers with `identity`,
 * and hands the connection to `addPeerConnection`.
 */
export interface FleetLog extends DecisionLog {
  /** The last entry that the state machine has applied. `status` reports the last one that was queued for it. */
  readonly appliedIndex: number

  /** The leader, if known. */
  readonly leader: NodeId | undefined

  /** As in `DecisionLog`, where it is optional. */
  memberMinors(): readonly (number | undefined)[]

  /** The members, as far as this node knows. */
  members(): MembersView

  /** A member's address, as `host:port`. */
  addressOf(nodeId: NodeId): string | undefined

  /**
   * Changes the members, and resolves with the new ones once the change is in force. Only the leader accepts a change.
   *
   * @throws NotLeaderError, MembersRefusedError (nothing was done), MembersOutcomeUnknownError; with etcd always
   * EtcdLogUnsupportedError, because the coordinators do not vote there
   */
  changeMembers(request: MembersRequest, options?: ChangeOptions): Promise<MembersView>

  /**
   * Transfers the leadership to `to`, or to any suitable member, and resolves with the new leader.
   *
   * @throws NotLeaderError, TransferFailedError; with etcd EtcdLogUnsupportedError if `to` is given
   */
  transferLeadership(to?: NodeId): Promise<NodeId>

  /** Before a planned shutdown: waits up to `timeoutMs` until the fleet can decide without this node. */
  waitToStop(timeoutMs: number): Promise<StopReason>

  /**
   * Before a planned shutdown: transfers the leadership, so that no caller has to wait for an election. Never throws.
   *
   * @returns whether this node is no longer the leader within `timeoutMs`
   */
  handOver(timeoutMs: number): Promise<boolean>

  /** The identity that this node sends in hello and welcome. */
  identity(): NodeIdentity

  /**
   * Checks a peer's hello. Returns undefined to accept it.
   *
   * @param from the peer's `address:port`, for log lines
   */
  acceptPeer(hello: Hello, from?: string): Rejected | undefined

  /** Takes over a connection whose hello `acceptPeer` accepted. */
  addPeerConnection(connection: Connection): void

  /**
   * Streams the current state in snapshot format, for backups. The read is linearizable on every member. The caller
   * must close the stream.
   *
   * @throws NotLeaderError when the read cannot be confirmed, NodeRemovedError
   */
  streamSnapshot(): Promise<SnapshotStream>
}

/**
 * Why `waitToStop` returned. `safe`: the fleet can decide without this node. `pointless`: waiting would protect
 * nothing, for example because the whole fleet is shutting down.
 */
export type StopReason = 'safe' | 'pointless' | 'timeout'

/** Implements `handOver`: whether `transfer` ends this node's leadership within `timeoutMs`. Never throws. */
export async function isHandedOver(transfer: Promise<NodeId>, clock: Clock, timeoutMs: number): Promise<boolean> {
  const handedOver = transfer.then(
    () => true,
    (error: unknown) => error instanceof NotLeaderError,
  )
  return (await waitAtMost(clock, timeoutMs, handedOver)) ?? false
}
