import type { NodeId } from '../../../base/index.ts'
import { type LogIndex, NO_INDEX, NO_TERM, type SnapshotPosition, type Term } from '../../../protocol/index.ts'
import type { Position, WalRecord } from '../../../wal/index.ts'
import { EMPTY_POSITION, ReplicaLogMalformedError } from '../../decision-log/index.ts'
import type { ConfigurationData, HardState, RecoveredState, TermRun } from '../../raft/index.ts'
import { EntryIndex } from './entry-index.ts'
import { type BaseRecord, decodeEntries, decodeRaftRecord, type PeerRecord, RaftRecordType } from './records.ts'

type LogRecord = WalRecord & { readonly position: Position }

/** The result of combining the log with the newest valid snapshot. */
export type Recovery =
  | {
      readonly kind: 'whole'
      readonly state: RecoveredState
      /** The snapshot replaces the whole log. A base record must say so before anything is appended. */
      readonly beginsAnew: boolean
    }
  /** The log begins after this entry, and no valid snapshot reaches that far: a part of the state is lost. */
  | { readonly kind: 'lacking'; readonly base: SnapshotPosition }

/**
 * Reads the records of the durable log one by one and computes the state that Raft needs at start-up (the recovery rule
 * of records.ts). Keeps no entry data, so memory is limited by the entry index.
 */
export class RecoveredRaftLog {
  readonly peers = new Map<NodeId, PeerRecord>()
  /** The position of every record of entries that counts; complete after `finish`. */
  readonly entryIndex = new EntryIndex()
  #termRuns: TermRun[] = []
  #hardState: HardState | undefined
  #hasLostLog = false
  #bootstrap: ConfigurationData | undefined
  #base = EMPTY_POSITION
  /**
   * The first entry of the log. Above 1 when older segments were removed. The first remaining record may even begin
   * after an entry from which a later record replaces it.
   */
  #firstIndex: LogIndex | undefined
  #lastIndex: LogIndex = NO_INDEX

  /** True when no promise of this node (term, vote, entries) was ever written. */
  get isBlank(): boolean {
    const isEmpty = this.#firstIndex === undefined && this.#base.index === NO_INDEX
    return isEmpty && this.#hardState === undefined && !this.#hasLostLog
  }

  get hardState(): HardState {
    return this.#hardState ?? { currentTerm: NO_TERM, votedFor: undefined, commitIndex: NO_INDEX }
  }

  get hasLostLog(): boolean {
    return this.#hasLostLog
  }

  /** The log's first configuration. Undefined in directories made by earlier releases. */
  get bootstrap(): ConfigurationData | undefined {
    return this.#bootstrap
  }

  /** Adds the next record. @throws ReplicaLogMalformedError when it does not fit the earlier ones */
  add(record: LogRecord): void {
    switch (record.type) {
      case RaftRecordType.entries:
        this.#addEntries(record)
        break
      case RaftRecordType.hardState:
        this.#addHardState(decodeRaftRecord('hardState', record.payload))
        break
      case RaftRecordType.peer: {
        const peer = decodeRaftRecord('peer', record.payload)
        this.peers.set(peer.nodeId, peer)
        break
      }
      case RaftRecordType.base:
        this.#addBase(decodeRaftRecord('base', record.payload), record.position)
        break
      case RaftRecordType.doubt:
        this.#hasLostLog = decodeRaftRecord('doubt', record.payload)
        break
      case RaftRecordType.bootstrap:
        this.#bootstrap = decodeRaftRecord('bootstrap', record.payload)
        break
      default:
        throw new ReplicaLogMalformedError(`a record of the unknown type ${record.type} at position ${record.position}`)
    }
  }

  /**
   * Computes Raft's initial state from the log and the newest valid snapshot.
   *
   * A snapshot covers only committed entries. So a log that lacks its last entry either ends before it, or has
   * uncommitted entries instead: then the log begins again after the snapshot. A log that has this entry continues.
   *
   * @param isPartial the log is damaged, and only the records before the damage were read. The records of its beginning
   * and its last term may be in the unread part. Used to report what is left.
   * @throws ReplicaLogMalformedError
   */
  finish(snapshot: SnapshotPosition = EMPTY_POSITION, isPartial = false): Recovery {
    const base = this.#baseFor(snapshot, isPartial)
    if (base.index > snapshot.index) return { kind: 'lacking', base }
    const beginsAnew = !this.#holds(snapshot)
    const log = beginsAnew ? this.#beginAfter(snapshot) : this.#cutBefore(base)
    // The hard state is written before the entries of its term, so this log was not written by a correct node.
    const lastTerm = log.termRuns.at(-1)?.term ?? log.baseTerm
    if (!isPartial && lastTerm > this.hardState.currentTerm) {
      throw new ReplicaLogMalformedError(
        `the last entry is of term ${lastTerm}, but the node only knew term ${this.hardState.currentTerm}`,
      )
    }
    const state = { hardState: this.hardState, ...log, lastApplied: snapshot.index, doubtful: this.#hasLostLog }
    return { kind: 'whole', state, beginsAnew }
  }

  #baseFor(snapshot: SnapshotPosition, isPartial: boolean): SnapshotPosition {
    const first = this.#firstIndex ?? 1
    if (first <= this.#base.index + 1) return this.#base
    if (!isPartial) {
      throw new ReplicaLogMalformedError(
        `it begins with entry ${first}, and no record explains why the earlier entries are missing`,
      )
    }
    return first <= snapshot.index + 1 ? snapshot : { index: (first - 1) as LogIndex, term: NO_TERM }
  }

  #holds({ index, term }: SnapshotPosition): boolean {
    const base = this.#base
    if (index > base.index) return index <= this.#lastIndex && this.#fits(index, term)
    if (term === base.term) return true
    throw new ReplicaLogMalformedError(
      `entry ${index} is of term ${term} in the snapshot, and of term ${base.term} in the log`,
    )
  }

  /**
   * True when the log has this entry, or begins directly after it. The latter happens without a base record only when a
   * part of the log was read.
   */
  #fits(index: LogIndex, term: Term): boolean {
    if (index + 1 === this.#firstIndex) return this.#termAt(this.#firstIndex)! >= term
    return this.#termAt(index) === term
  }

  #beginAfter({ index, term }: SnapshotPosition) {
    this.entryIndex.clear()
    return { baseIndex: index, baseTerm: term, termRuns: [], lastIndex: index }
  }

  #cutBefore({ index, term }: SnapshotPosition) {
    const keep = this.entryIndex.rowOf((index + 1) as LogIndex)
    this.entryIndex.dropBefore(this.#lastIndex === index ? this.entryIndex.endRow : (keep ?? this.entryIndex.firstRow))
    const termRuns = this.#termRuns.flatMap((run, at): TermRun[] => {
      const end = (this.#termRuns[at + 1]?.firstIndex ?? this.#lastIndex + 1) - 1
      if (end <= index) return []
      return [{ term: run.term, firstIndex: Math.max(run.firstIndex, index + 1) as LogIndex }]
    })
    return { baseIndex: index, baseTerm: term, termRuns, lastIndex: this.#lastIndex }
  }

  #addHardState(state: HardState): void {
    const { currentTerm } = this.hardState
    if (state.currentTerm < currentTerm) {
      throw new ReplicaLogMalformedError(`the term decreases from ${currentTerm} to ${state.currentTerm}`)
    }
    this.#hardState = state
  }

  #addBase({ position, discard }: BaseRecord, at: Position): void {
    const { index } = position
    if (discard) {
      this.entryIndex.clear()
      this.#termRuns = []
      this.#firstIndex = (index + 1) as LogIndex
    } else if (index < this.#base.index) {
      throw new ReplicaLogMalformedError(
        `the beginning of the log goes back from entry ${this.#base.index} to ${index} at position ${at}`,
      )
    } else if (this.#firstIndex !== undefined) {
      this.#checkBase(position, at)
      this.#base = position
      return
    }
    // No entry was found so far, so the entries up to this one were removed, and perhaps some later ones too: then a
    // later base record says so.
    this.#base = position
    this.#lastIndex = index
  }

  /**
   * Checks a base record after entries: the log had the base's entry when the record was written, and committed entries
   * never change.
   */
  #checkBase({ index, term }: SnapshotPosition, at: Position): void {
    const held = index >= this.#firstIndex! ? this.#termAt(index) : this.#base.index === index ? this.#base.term : term
    if (index > this.#lastIndex || held !== term) {
      throw new ReplicaLogMalformedError(
        `a record at position ${at} says that a snapshot covers entry ${index} of term ${term}, but the log does not have that entry`,
      )
    }
  }

  #addEntries(record: LogRecord): void {
    let first = true
    decodeEntries(record.payload, (entry) => {
      if (first) {
        first = false
        this.#beginRecord(entry.index, record.position)
      }
      this.#addEntry(entry.index, entry.term)
    })
  }

  #beginRecord(index: LogIndex, position: Position): void {
    const isFirst = this.#firstIndex === undefined
    if (index <= this.#base.index || (!isFirst && index > this.#lastIndex + 1)) {
      throw new ReplicaLogMalformedError(
        `entry ${index} at position ${position} leaves a gap after entry ${this.#lastIndex}, or was covered already`,
      )
    }
    this.entryIndex.put(index, position)
    // Raft §5.3: a later write at or below the last index replaces that suffix.
    while ((this.#termRuns.at(-1)?.firstIndex ?? NO_INDEX) >= index) this.#termRuns.pop()
    if (isFirst || index < this.#firstIndex!) this.#firstIndex = index
    this.#lastIndex = (index - 1) as LogIndex
  }

  #addEntry(index: LogIndex, term: Term): void {
    const lastTerm = this.#termRuns.at(-1)?.term ?? this.#termBefore(index)
    if (term < lastTerm) throw new ReplicaLogMalformedError(`entry ${index} has term ${term}, after term ${lastTerm}`)
    if (this.#termRuns.length === 0 || term > lastTerm) this.#termRuns.push({ term, firstIndex: index })
    this.#lastIndex = index
  }

  /** The term of the entry before the first known one, if known. */
  #termBefore(index: LogIndex): Term {
    return index === this.#base.index + 1 ? this.#base.term : NO_TERM
  }

  #termAt(index: LogIndex): Term | undefined {
    return this.#termRuns.findLast((run) => run.firstIndex <= index)?.term
  }
}
