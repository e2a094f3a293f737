import { assert } from '../../base/index.ts'
import { type LogIndex, NO_INDEX } from '../../protocol/raft-messages.ts'
import { InFlight } from './in-flight.ts'
import { higher, offset } from './log/positions.ts'
import type { LoadId, RaftOptions } from './types.ts'

/**
 * Entries that are being loaded from disk. The requester keeps this record until the answer comes; an answer without a
 * record is late and ignored.
 */
export interface PendingLoad {
  readonly loadId: LoadId
  readonly from: LogIndex
  readonly to: LogIndex
}

/**
 * What a leader knows about one follower (Figure 2, "volatile state on leaders"). `state` says how it sends:
 *
 * - `probe`: the leader only guesses where the logs agree. It sends one message and waits for the answer.
 * - `replicate`: the logs agree up to nextIndex - 1 unless something was lost. Messages are pipelined and nextIndex
 *   runs ahead of the acknowledgements (thesis §10.2.1).
 * - `snapshot`: the follower needs compacted entries (§7). It gets a snapshot, and no entries until it has the entry at
 *   `baseIndex`. Heartbeats ask whether it has that one.
 *
 * A follower may take no entries for a while without saying so: when its disk is full, its shell removes the entries
 * from the message, and the follower answers a heartbeat. `intake` is what the leader concludes:
 *
 * - `open`: the leader may pipeline.
 * - `suspect`: the follower refused pipelined entries, or an answer acknowledged none of a probe's entries. Either a
 *   message was lost, or the follower takes no entries. It must take those of one message before the leader pipelines
 *   again.
 * - `closed`: it took nothing a second time. The leader offers one entry per heartbeat until the follower takes it
 *   (etcd-io/raft pauses a probe likewise). Otherwise a follower with a full disk would keep the leader busy at network
 *   speed.
 *
 * Invariants, checked by validate():
 * 1. matchIndex < nextIndex <= lastIndex + 1.
 * 2. Messages count as in flight only in the state `replicate`. Entries are loaded only in that state, or for a probe
 *    while the intake is not open.
 * 3. nextIndex is above baseIndex, except in the state `snapshot`; there matchIndex is below baseIndex.
 * 4. Only in the state `snapshot` is a snapshot in progress or waiting for a retry, and never both.
 * 5. Entries are pipelined only while the intake is open. While it is not, the follower lacks entries.
 */
export class Progress {
  /**
   * The highest index known to be durable on the follower and equal to this leader's log. Only `forgetMatch` lowers it.
   */
  matchIndex: LogIndex = NO_INDEX
  nextIndex: LogIndex
  state: 'probe' | 'replicate' | 'snapshot' = 'probe'
  /** A probe was sent: send no other before its answer or that of the next heartbeat. */
  probeSent = false
  /** The newest probe carried entries. */
  probeCarried = false
  intake: 'open' | 'suspect' | 'closed' = 'open'
  /** A heartbeat was sent since the last probe with entries, so the answer to it may trigger another such probe. */
  offerDue = false
  /** The follower answered since the last check of the quorum (thesis §6.2). */
  recentlyActive = false
  /** The follower answered in the period before that check. */
  wasActive = false
  /** Its newest answer said that it lost a part of its log or its votes, so it counts in no quorum (lost-log.ts). */
  hasLostLog = false
  /** It was a voter with a lost log at the last check of the quorum too. */
  hadLostLog = false
  /** It refused an entry that it had acknowledged, and has acknowledged nothing since. */
  isContradicted = false
  /** The last commit did not need this follower (batching.ts). */
  isSpare = false
  /** It was sent entries when batches were last due, or since then. */
  wasFed = false
  /** Entries for it are held back until batches are due. */
  hasBatch = false
  /** The highest leaderCommit sent to it. */
  commitSent: LogIndex = NO_INDEX
  /** The newest round of leadership confirmation that it echoed. */
  readRound = 0
  /** The load of entries for it that is in progress. */
  load: PendingLoad | undefined = undefined
  /** The shell was asked to send a snapshot. */
  snapshotAsked = false
  /** Ticks until the leader requests the snapshot again after a failure. */
  snapshotPauseTicks = 0
  readonly inFlight: InFlight

  constructor(options: RaftOptions, nextIndex: LogIndex) {
    this.nextIndex = nextIndex
    this.inFlight = new InFlight(options.inFlightMessagesMax, options.inFlightBytesMax)
  }

  /**
   * Notes an acknowledgement: the logs are equal up to `matchIndex`, whatever was sent. The log begins after
   * `baseIndex`.
   */
  acknowledge(matchIndex: LogIndex, baseIndex: LogIndex): void {
    // A probe without entries may reveal that the follower took more than it had acknowledged.
    const isTaken = matchIndex >= this.nextIndex || (!this.probeCarried && matchIndex > this.matchIndex)
    this.matchIndex = higher(this.matchIndex, matchIndex)
    this.isContradicted = false
    this.nextIndex = higher(this.nextIndex, offset(this.matchIndex, 1))
    this.inFlight.acknowledge(this.matchIndex)
    if (this.state === 'snapshot' && this.matchIndex < baseIndex) return
    if (this.state === 'probe' && !isTaken && (this.probeCarried || this.intake !== 'open')) {
      this.#noteNothingTaken()
      return
    }
    this.state = 'replicate'
    this.intake = 'open'
    this.probeSent = false
    this.snapshotAsked = false
    this.snapshotPauseTicks = 0
  }

  /**
   * An acknowledgement covered none of the probe's entries. It may answer an earlier message; then the answer to the
   * probe follows and corrects this. Otherwise the probe was lost or its entries not taken, and the next one waits for
   * a heartbeat.
   */
  #noteNothingTaken(): void {
    if (this.probeCarried) this.intake = this.intake === 'open' ? 'suspect' : 'closed'
    // A probe without entries is answered when the follower has everything up to there durably.
    if (this.probeCarried ? this.offerDue : this.isAgreed) this.probeSent = false
  }

  /** True when nextIndex directly follows matchIndex. */
  get isAgreed(): boolean {
    return this.matchIndex === this.nextIndex - 1
  }

  /** Notes that a probe was sent, with or without entries. */
  noteProbe(carried: boolean): void {
    this.probeSent = true
    this.probeCarried = carried
    if (carried) this.offerDue = false
  }

  /** The follower refused pipelined entries. */
  suspect(): void {
    if (this.state === 'replicate') this.intake = 'suspect'
  }

  /** The next entries that the follower needs are compacted. */
  needSnapshot(): void {
    this.probeFrom(offset(this.matchIndex, 1))
    this.state = 'snapshot'
  }

  /**
   * A check of the quorum ends one period and begins the next.
   *
   * A follower can't lose what it acknowledged in this term: its log and the term were on disk before (effects.ts), and
   * within the term only this leader changes its log, which never contradicts itself. So a refusal of an acknowledged
   * entry is a late message, and an acknowledgement follows it. If none follows, the follower runs an earlier release,
   * which could forget the term in a crash: then the leader accepts the refusal as true. That is safe: a lower
   * matchIndex only delays commits.
   */
  beginPeriod(): void {
    if (this.isContradicted) this.forgetMatch()
    this.wasActive = this.recentlyActive
    this.recentlyActive = false
  }

  /** The follower lost what it had acknowledged. */
  forgetMatch(): void {
    this.matchIndex = NO_INDEX
    this.isContradicted = false
  }

  /** Stops pipelining and asks whether the logs agree before `nextIndex`. */
  probeFrom(nextIndex: LogIndex): void {
    this.state = 'probe'
    this.nextIndex = higher(nextIndex, offset(this.matchIndex, 1))
    this.probeSent = false
    this.probeCarried = false
    this.load = undefined
    this.inFlight.clear()
  }

  /** True for a refusal without new information: an acknowledgement overtook it, or it answers an earlier probe. */
  isStaleRefusal(refusedIndex: LogIndex): boolean {
    if (refusedIndex <= this.matchIndex) return true
    return this.state === 'probe' && refusedIndex !== this.nextIndex - 1
  }

  /** @throws InvariantError when an invariant of this type does not hold */
  validate(baseIndex: LogIndex, lastIndex: LogIndex): void {
    assert(this.matchIndex < this.nextIndex, 'nextIndex is above matchIndex')
    assert(this.nextIndex <= lastIndex + 1, 'nextIndex is at most one above lastIndex')
    assert(this.state === 'snapshot' || this.nextIndex > baseIndex, 'compacted entries are not sent')
    assert(this.state !== 'snapshot' || this.matchIndex < baseIndex, 'a snapshot goes only to a follower that needs it')
    assert(this.state === 'snapshot' || !this.snapshotAsked, 'a snapshot goes only to a follower that needs it')
    assert(
      this.snapshotPauseTicks === 0 || (this.state === 'snapshot' && !this.snapshotAsked),
      'a snapshot is not requested during its pause',
    )
    if (this.state === 'replicate') {
      assert(this.intake === 'open', 'entries are pipelined only to a follower that takes them')
      return
    }
    assert(this.inFlight.count === 0, 'a probe does not count as in flight')
    assert(this.intake === 'open' || this.matchIndex < lastIndex, 'the intake of a follower with the whole log is open')
    const isOffered = this.state === 'probe' && this.intake !== 'open'
    assert(this.load === undefined || isOffered, 'entries are loaded only once the logs are known to agree')
  }
}
