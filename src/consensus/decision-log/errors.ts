import { ConcordatError, type NodeId } from '../../base/index.ts'

/** The call needs the leader, and this node does not lead, or stopped leading during the call. */
export class NotLeaderError extends ConcordatError {
  readonly code = 'NOT_LEADER'
  override readonly retryable = true
  /** The leader to ask instead, when it is known. */
  readonly leader: NodeId | undefined

  constructor(leader: NodeId | undefined) {
    const who = leader === undefined ? 'no leader is known yet; ask again shortly' : `ask node ${leader}, the leader`
    super(`this node is not the leader, so it can't answer for the log: ${who}`)
    this.leader = leader
  }
}

const SAME_ID =
  'Start the node with its own, newest directory, and stop any second process under the same id. If the directory is ' +
  'lost for good, give the node that replaces it a new node id.'

/**
 * A node's data directory lacks votes or entries that the node acknowledged. `fact` is sent to the other node; each
 * side adds the advice.
 */
abstract class NodeStoreError extends ConcordatError {
  /** The observation, without the advice. */
  readonly fact: string

  constructor(fact: string, why: string, options?: ErrorOptions) {
    super(`${fact}: ${why}, so it may not take part. ${SAME_ID}`, options)
    this.fact = fact
  }
}

/** A node has another data directory than the one that the other nodes know. */
export class NodeStoreChangedError extends NodeStoreError {
  readonly code = 'NODE_STORE_CHANGED'

  constructor(fact: string, options?: ErrorOptions) {
    super(fact, 'an empty or foreign directory lacks the votes and entries that this node id acknowledged', options)
  }
}

/** A node's data directory lacks entries that the node acknowledged: it is an old copy. */
export class NodeStoreOldError extends NodeStoreError {
  readonly code = 'NODE_STORE_OLD'

  constructor(fact: string, options?: ErrorOptions) {
    super(fact, 'its directory is an outdated copy that lacks votes or entries that it acknowledged', options)
  }
}

/** A node that is not a member connected, or an address in the member list leads to the wrong node. */
export class NodeNotMemberError extends ConcordatError {
  readonly code = 'NODE_NOT_MEMBER'
}

/** The other nodes in this node's configuration began a second log while this node was away. */
export class FleetSplitError extends ConcordatError {
  readonly code = 'FLEET_SPLIT'

  constructor(self: number, other: number) {
    super(
      `node ${self} has a log of its own, and node ${other} began another one without it. Both would decide, so node ${self} stops. ` +
        'Keep all data directories, and follow "Two logs" in docs/operating/incidents.md',
    )
  }
}

/** A record of the durable log has a valid checksum but invalid content: another version or a defect wrote it. */
export class ReplicaLogMalformedError extends ConcordatError {
  readonly code = 'REPLICA_LOG_MALFORMED'

  constructor(what: string, options?: ErrorOptions) {
    super(
      `the log can't be read: ${what}. Its checksums are valid, so another version or a defect wrote it. ` +
        'Nothing was changed. Start the version of concordat that wrote this directory, and report this message.',
      options,
    )
  }
}

/**
 * The state machine could not apply a committed entry. The node must stop, because it cannot skip an entry that the
 * others applied.
 */
export class ApplyFailedError extends ConcordatError {
  readonly code = 'APPLY_FAILED'

  constructor(index: number, options: ErrorOptions) {
    super(
      `entry ${index} of the log could not be applied. The node stops, because continuing would make its state differ ` +
        'from the other nodes. See the cause; the entry stays in the log.',
      options,
    )
  }
}

/** A payload does not fit into one message to a follower. Nothing was proposed. */
export class ProposalTooLargeError extends ConcordatError {
  readonly code = 'PROPOSAL_TOO_LARGE'

  constructor(bytes: number, bytesMax: number) {
    super(
      `a proposal of ${bytes} bytes is too large: at most ${bytesMax} can be replicated. Nothing was proposed; split it.`,
    )
  }
}

/** A snapshot file is damaged or missing. */
export class SnapshotDamagedError extends ConcordatError {
  readonly code = 'SNAPSHOT_DAMAGED'
  readonly file: string

  constructor(file: string, what: string, options?: ErrorOptions) {
    super(
      `the snapshot ${file} is unusable: ${what}. The log before it is gone, so this node lacks a part of its state. ` +
        'Nothing was deleted. Check the disk. In a fleet, the node fetches the missing state from the others; ' +
        'a node on its own is restored from a backup.',
      options,
    )
    this.file = file
  }
}

/** A snapshot was written by a version whose format this one can't read. */
export class SnapshotVersionError extends ConcordatError {
  readonly code = 'SNAPSHOT_VERSION'

  constructor(file: string, what: string) {
    super(
      `the snapshot ${file} can't be read by this version: ${what}. Nothing was changed. ` +
        'Start the version of concordat that wrote it, or upgrade as its release notes say.',
    )
  }
}

/** The state machine cannot make a snapshot of its present state, but can still apply entries. */
export class FreezeFailedError extends Error {}
