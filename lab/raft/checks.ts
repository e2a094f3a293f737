import { assert, type NodeId } from '../../src/base/index.ts'
import { decodeConfiguration } from '../../src/consensus/raft/membership/configuration-codec.ts'
import { hasQuorum } from '../../src/consensus/raft/membership/quorum.ts'
import type { Configuration, RaftStatus, ReadId, WriteEffect } from '../../src/consensus/raft/types.ts'
import { type Entry, EntryKind, type LogIndex, type RaftMessage, type Term } from '../../src/protocol/raft-messages.ts'
import type { ModelSnapshot } from './model-disk.ts'
import type { NodeView } from './node-view.ts'

/**
 * Properties that must always hold in the whole group (Figure 3). They are checked from outside: only from effects and
 * disks, never from what a node believes.
 */
export class Checks {
  readonly #leaders = new Map<Term, NodeId>()
  /** Who got each vote. Never cleared, because a crash does not release a voter from its promise. */
  readonly #votes = new Map<string, NodeId>()
  /**
   * Every entry that ever existed, by index and term, with the term of the previous entry: equal pairs have equal
   * histories.
   */
  readonly #entries = new Map<string, { readonly entry: Entry; readonly previousTerm: number }>()
  /** The committed entries, by index. */
  readonly committed: Entry[] = []
  /** The term of the node that first applied it, which is the term in which it was committed, or a later one. */
  readonly #committedIn: number[] = []
  readonly #readFloors = new Map<ReadId, number>()
  /** Counts events, so that a test can prove that they happened. */
  readonly marks = new Map<string, number>()

  /** The newest configuration that any node applied. */
  configuration: Configuration
  /** The one before it. The two are equal once the newest is confirmed (configuration-change.ts, rule 4). */
  configurationBefore: Configuration

  constructor(configuration: Configuration) {
    this.configuration = configuration
    this.configurationBefore = configuration
  }

  mark(name: string): void {
    this.marks.set(name, (this.marks.get(name) ?? 0) + 1)
  }

  /** Election Safety: at most one leader in a term. Leader Completeness: it holds all that was committed before. */
  onLeader(node: NodeView, term: Term): void {
    const known = this.#leaders.get(term)
    assert(known === undefined || known === node.id, 'Election Safety: two leaders in one term')
    this.#leaders.set(term, node.id)
    // A candidate whose votes were delayed may win an old term after entries of later terms were committed.
    const before = this.#committedIn.findLastIndex((committedIn) => committedIn < term)
    // By Log Matching, the entries before this one are equal too.
    if (before >= 0) {
      assert(sameEntry(node.log[before], this.committed[before]), 'Leader Completeness: a committed entry is missing')
    }
    this.mark('leader')
  }

  /** Log Matching, by induction: equal index and term mean an equal entry and an equal term before it. */
  onWrite(node: NodeView, write: WriteEffect): void {
    const first = write.entries[0]
    let previousTerm = first === undefined || first.index === 1 ? 0 : node.log[first.index - 2]!.term
    for (const entry of write.entries) {
      const key = `${entry.index}:${entry.term}`
      const known = this.#entries.get(key)
      if (known === undefined) this.#entries.set(key, { entry, previousTerm })
      else assert(sameEntry(known.entry, entry) && known.previousTerm === previousTerm, 'Log Matching is broken')
      previousTerm = entry.term
    }
  }

  /** Called when a message leaves the node: everything that it asserts must be on disk at this moment. */
  onSend(node: NodeView, message: RaftMessage): void {
    assert(message.from === node.id, 'a node sends in its own name')
    const { hardState, entries, snapshot } = node.disk
    // A snapshot is a separate durable file, and contains the term of its last entry.
    const durableTerm = Math.max(hardState.currentTerm, snapshot?.position.term ?? 0)
    assert(!isAnswer(message) || message.term <= durableTerm, 'Figure 2: an answer left before its term was on disk')
    if (message.kind === 'requestVote' && !message.preVote) this.#onVote(node, message.term, node.id)
    if (message.kind === 'requestVoteResponse' && !message.preVote && message.voteGranted) {
      this.#onVote(node, message.term, message.to)
    }
    if (message.kind !== 'appendEntriesResponse' || !message.success) return
    // Once a later term is on disk, its leader may have replaced the entries that this answer acknowledges.
    if (hardState.currentTerm > message.term || message.matchIndex === 0) return
    const known = node.disk.snapshot?.state[message.matchIndex - 1] ?? entries[message.matchIndex - 1]
    assert(known !== undefined, 'an acknowledged entry is not on disk')
    if (node.model.leaderOf(message.term) !== undefined) {
      const theirs = node.model.leaderOf(message.term)!.log[message.matchIndex - 1]
      assert(theirs !== undefined && sameEntry(theirs, known), "an acknowledged entry differs from the leader's")
    }
  }

  /** State Machine Safety: no two nodes ever apply different entries at one index, and each index comes once. */
  onApply(node: NodeView, entry: Entry): void {
    assert(entry.index === node.appliedCount + 1, 'entries are applied in order, each once')
    const known = this.committed[entry.index - 1]
    if (known === undefined) {
      this.committed.push(entry)
      if (entry.kind === EntryKind.configuration) this.#onConfiguration(entry)
      this.#committedIn.push(node.raft!.status().currentTerm)
    } else assert(sameEntry(known, entry), 'State Machine Safety: two nodes applied different entries')
  }

  /**
   * Called when a node starts from its disk: the entries up to the commit index of its hard state must exist, and must
   * be the committed ones.
   */
  onRecovered({ disk }: NodeView): void {
    const { commitIndex } = disk.hardState
    if (commitIndex === 0) return
    const entry = disk.entries[commitIndex - 1]
    assert(entry !== undefined, 'a hard state calls committed what is not on disk')
    const known = this.committed[commitIndex - 1]
    if (known !== undefined) assert(sameEntry(known, entry), 'a hard state calls committed what is not')
    this.mark('commitIndexRecovered')
  }

  /** A snapshot must equal the committed entries up to its position. */
  onRestore(node: NodeView, { position, state }: ModelSnapshot): void {
    assert(position.index > node.appliedCount, 'a state machine never goes back')
    assert(state.length === position.index && state.at(-1)!.term === position.term, 'a snapshot is where it says')
    assert(sameEntry(state.at(-1), this.committed[position.index - 1]), 'State Machine Safety: a snapshot differs')
  }

  onRead(readId: ReadId, groupCommitIndex: number): void {
    this.#readFloors.set(readId, groupCommitIndex)
  }

  /**
   * Linearizability: a read sees everything that any node knew to be committed when the read began. Each read is
   * answered once.
   */
  onReadAnswered(readId: ReadId, index: LogIndex | undefined): void {
    const floor = this.#readFloors.get(readId)
    assert(floor !== undefined, 'a read is answered once, and only if it was asked')
    this.#readFloors.delete(readId)
    if (index === undefined) return
    assert(index >= floor, 'a read would miss what was committed before it')
    this.mark('readReady')
  }

  /** Removes the reads of a node that crashed. */
  forgetReads(readIds: Iterable<ReadId>): void {
    for (const readId of readIds) this.#readFloors.delete(readId)
  }

  get unansweredReads(): number {
    return this.#readFloors.size
  }

  /** A node lost its vote and is therefore in doubt. The check of Election Safety covers its next vote. */
  forgetVotes(node: NodeId): void {
    for (const key of this.#votes.keys()) if (key.endsWith(`:${node}`)) this.#votes.delete(key)
  }

  /** Called after each step: the node's status must be consistent, and committed entries must not be in danger. */
  afterStep(node: NodeView, was: RaftStatus, nodes: readonly NodeView[]): void {
    const { raft, log, disk } = node
    if (raft !== undefined) {
      raft.validate()
      const status = raft.status()
      assert(status.commitIndex >= node.commitIndex, 'commitIndex never falls in a run')
      assert(status.lastIndex === log.length, 'all entries of the log were given to the disk')
      assert(status.lastApplied === node.appliedCount, 'lastApplied counts what was handed to apply')
      const { durableIndex } = status
      if (durableIndex > 0 && !node.snapshots.isAhead && !this.#isCovered(node, durableIndex))
        assert(sameEntry(disk.entries[durableIndex - 1], log[durableIndex - 1]), 'durableIndex lies')
      if (status.commitIndex > node.commitIndex) this.#onCommit(node, was, status, nodes)
      node.commitIndex = status.commitIndex
    }
    const last = this.committed.at(-1)
    if (last !== undefined) this.#assertSafe(last, nodes)
  }

  #onConfiguration({ data }: Entry): void {
    this.configurationBefore = this.configuration
    this.configuration = decodeConfiguration(data).configuration
  }

  /** A durable snapshot counts even if its entries were never written. */
  #isCovered({ disk }: NodeView, index: number): boolean {
    return index <= (disk.snapshot?.position.index ?? 0)
  }

  #onCommit(node: NodeView, was: RaftStatus, is: RaftStatus, nodes: readonly NodeView[]): void {
    const { commitIndex } = is
    const entry = node.log[commitIndex - 1]
    assert(entry !== undefined, 'only entries of the log are committed')
    if (was.role === 'leader' && was.currentTerm === is.currentTerm) {
      assert(entry.term === was.currentTerm, '§5.4.2: a leader counted replicas of an earlier term')
      // A configuration that took effect in this very step may already have decided.
      const isDurable = [was.configuration, is.configuration].some((each) => this.#isOnQuorum(each, entry, nodes))
      assert(isDurable, 'a committed entry is not on a quorum of the disks')
    }
    const known = this.committed[commitIndex - 1]
    if (known !== undefined)
      assert(sameEntry(known, entry), 'State Machine Safety: two nodes committed different entries')
  }

  /** It is not known what nodes in doubt had acknowledged earlier. */
  #isOnQuorum(configuration: Configuration, entry: Entry, nodes: readonly NodeView[]): boolean {
    return hasQuorum(configuration, (voter) => {
      const node = nodes.find(({ id }) => id === voter)
      return node !== undefined && (node.disk.hasLostLog || holds(node, entry))
    })
  }

  /** The last committed entry is safe: the nodes that lack it are not a quorum, so they cannot elect a leader. */
  #assertSafe(entry: Entry, nodes: readonly NodeView[]): void {
    const isWithout = (voter: NodeId) => {
      const node = nodes.find(({ id }) => id === voter)
      return node === undefined || !(node.disk.hasLostLog || holds(node, entry))
    }
    assert(!hasQuorum(this.configuration, isWithout), 'a quorum lacks a committed entry')
  }

  #onVote(node: NodeView, term: Term, candidate: NodeId): void {
    const { hardState } = node.disk
    assert(hardState.currentTerm >= term, 'a vote left before its term was on disk')
    if (hardState.currentTerm === term) assert(hardState.votedFor === candidate, 'a vote left before it was on disk')
    const key = `${term}:${node.id}`
    const known = this.#votes.get(key)
    assert(known === undefined || known === candidate, 'a node voted twice in one term')
    this.#votes.set(key, candidate)
  }
}

/**
 * True for messages that assert what their sender knows in a term. A granted pre-vote names a term that has not begun
 * yet.
 */
function isAnswer(message: RaftMessage): boolean {
  switch (message.kind) {
    case 'requestVoteResponse':
      return !(message.preVote && message.voteGranted)
    case 'appendEntriesResponse':
    case 'installSnapshotResponse':
    case 'readIndexResponse':
      return true
    default:
      return false
  }
}

function holds({ disk }: NodeView, entry: Entry): boolean {
  const covering = disk.snapshot?.state[entry.index - 1]
  return sameEntry(disk.entries[entry.index - 1], entry) || sameEntry(covering, entry)
}

/** The same entry, byte for byte; the simulated data are never copied. */
function sameEntry(a: Entry | undefined, b: Entry | undefined): boolean {
  return a !== undefined && b !== undefined && a.index === b.index && a.term === b.term && a.data === b.data
}
