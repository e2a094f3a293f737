import type { NodeId } from '../../base/index.ts'
import type { LogIndex } from '../../protocol/raft-messages.ts'
import { offset } from './log/positions.ts'
import { Progress } from './progress.ts'
import { Reads } from './reads/reads.ts'
import type { RaftOptions } from './types.ts'

/** A transfer of the leadership in progress; see transfer.ts. */
export interface Transfer {
  readonly target: NodeId
  ticksLeft: number
  /** The leader began the transfer by itself because it was removed, so no caller waits for the result. */
  readonly isAfterRemoval: boolean
}

/** The leader's position at its last heartbeat, and the number of heartbeats for which it has not changed. */
interface Activity {
  readonly lastIndex: number
  readonly readRound: number
  readonly heartbeats: number
}

/** The state that a node has only while it leads. It is discarded as a whole when the node stops leading. */
export class Leadership {
  /** The progress of every other member, voters and learners. */
  readonly followers: Map<NodeId, Progress>
  /** This term's first entry. The leader serves nothing before it is committed (§8). */
  readonly noopIndex: LogIndex
  readonly reads = new Reads()
  /** The no-op was committed and handed to `apply`. */
  serving = false
  /** No check of the quorum has taken place yet, so a follower's silence means nothing. */
  isFirstPeriod = true
  /** The size of this term's uncommitted commands. */
  uncommittedBytes = 0
  /** The transfer in progress. */
  transfer: Transfer | undefined = undefined
  /** The leader is idle, sends fewer heartbeats, and has announced that (resting.ts). */
  isResting = false
  activity: Activity = { lastIndex: 0, readRound: 0, heartbeats: 0 }
  /** This leader was removed and has begun to transfer the leadership. */
  isLeaving = false
  /**
   * The leader takes no change of the members before this entry is applied (etcd-io/raft: pendingConfIndex). Initially
   * the last entry before the leader's no-op, because it may be a change of an earlier leader.
   */
  pendingConfigurationIndex: LogIndex
  /**
   * The last index at the latest check of the quorum, and at the one before: followers should have these entries by
   * now.
   */
  lastIndexAtCheck: LogIndex
  lastIndexAtCheckBefore: LogIndex

  constructor(options: RaftOptions, peers: readonly NodeId[], noopIndex: LogIndex) {
    this.noopIndex = noopIndex
    this.pendingConfigurationIndex = offset(noopIndex, -1)
    this.lastIndexAtCheck = noopIndex
    this.lastIndexAtCheckBefore = noopIndex
    // Figure 2: nextIndex starts after the leader's last entry, which is the one before its no-op.
    this.followers = new Map(peers.map((peer) => [peer, new Progress(options, noopIndex)]))
  }

  /** Begins the next period after a successful check of the quorum. */
  beginPeriod(lastIndex: LogIndex): void {
    this.isFirstPeriod = false
    this.lastIndexAtCheckBefore = this.lastIndexAtCheck
    this.lastIndexAtCheck = lastIndex
    for (const progress of this.followers.values()) progress.beginPeriod()
  }

  /** The voter's matchIndex, or 0 when its acknowledgements do not count. */
  countedMatch(voter: NodeId): number {
    const progress = this.followers.get(voter)
    return progress === undefined || progress.hasLostLog ? 0 : progress.matchIndex
  }

  /** True when `voter` answered in this period, and its answers count. */
  isActive(voter: NodeId): boolean {
    const progress = this.followers.get(voter)
    return progress?.recentlyActive === true && !progress.hasLostLog
  }

  /** True when `voter` confirmed round `round` of reads, and its answers count. */
  hasEchoed(voter: NodeId, round: number): boolean {
    const progress = this.followers.get(voter)
    return progress !== undefined && progress.readRound >= round && !progress.hasLostLog
  }
}
