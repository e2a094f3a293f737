import { assert, hit, type NodeId } from '../../../base/index.ts'
import type { Entry, LogIndex, SnapshotPosition } from '../../../protocol/index.ts'
import { type Position, type Wal, type WalRecord, WalRemovedError } from '../../../wal/index.ts'
import {
  type ConfigurationData,
  type HardState,
  type RecoveredState,
  TermRuns,
  type WriteEffect,
} from '../../raft/index.ts'
import type { SnapshotStore } from '../snapshots/snapshot-store.ts'
import type { EntryIndex } from './entry-index.ts'
import { EntryLoad } from './entry-load.ts'
import { encodeEntries, encodeRaftRecord, type PeerRecord, RaftRecordType, recordEnd } from './records.ts'
import type { RaftStorageOptions } from './storage-recovery.ts'
import { type RecoveredStorage, recoverStorage } from './storage-recovery.ts'

/** The size limit of one record: limits how much a load must read for one entry, and how much is encoded at once. */
const RECORD_BYTES_MAX = 256 * 1024

/**
 * Stores entries, votes and facts about peers in the durable log. records.ts describes the records and their recovery
 * rule.
 */
export class RaftStorage {
  readonly recovered: RecoveredState
  readonly snapshots: SnapshotStore
  /** The starting point of the state machine: the newest snapshot found, or before all entries. */
  readonly applied: SnapshotPosition
  /** The configuration in force at `applied`; undefined in directories made by earlier releases. */
  readonly configuration: ConfigurationData | undefined
  /** The damage that this open found; the damaged files were set aside. */
  readonly damage: Error | undefined
  readonly #wal: Wal
  readonly #entryIndex: EntryIndex
  /** The limit of entry bytes in one record. A larger entry gets its own record. */
  readonly #recordBytesMax: number
  #terms: TermRuns
  /** Repeated in each checkpoint. */
  readonly #peers: Map<NodeId, PeerRecord>
  readonly #bootstrap: ConfigurationData | undefined
  #hardState: HardState
  #hasLostLog: boolean
  #base: SnapshotPosition
  #durableIndex: LogIndex
  #lastIndex: LogIndex
  #pendingBytes = 0
  /** How many times the log was truncated or compacted. A load in progress at that time may find nothing. */
  #truncations = 0

  private constructor(parts: RecoveredStorage, segmentBytesMax = Number.POSITIVE_INFINITY) {
    const { state, log, snapshots } = parts
    this.#wal = parts.wal
    this.#recordBytesMax = Math.min(RECORD_BYTES_MAX, segmentBytesMax / 4)
    this.#entryIndex = log.entryIndex
    this.recovered = state
    this.snapshots = snapshots
    this.applied = snapshots.position
    this.configuration = snapshots.newest?.header.configuration ?? log.bootstrap
    this.damage = parts.damage
    this.#peers = new Map(log.peers)
    this.#bootstrap = log.bootstrap
    this.#hardState = state.hardState
    this.#hasLostLog = state.doubtful
    this.#base = { index: state.baseIndex, term: state.baseTerm }
    this.#terms = new TermRuns(state.baseIndex, state.baseTerm, state.termRuns)
    this.#durableIndex = state.lastIndex
    this.#lastIndex = state.lastIndex
  }

  /**
   * Reads the whole log once, with limited memory, and finds the newest valid snapshot.
   *
   * @throws WalError… of the durable log, ReplicaLogMalformedError, SnapshotDamagedError, SnapshotVersionError
   */
  static async open(options: RaftStorageOptions): Promise<RaftStorage> {
    hit('raft.start.before-read')
    const recovered = await recoverStorage(options)
    hit('raft.start.log-read')
    return new RaftStorage(recovered, options.segmentBytesMax)
  }

  get storeId(): string {
    return this.#wal.storeId
  }

  get bytesOnDisk(): number {
    return this.#wal.bytesOnDisk
  }

  get spaceLow(): boolean {
    return this.#wal.spaceLow
  }

  /** False when entries of this size would nearly use up even the space that is reserved for decisions. */
  hasRoomFor(bytes: number): boolean {
    return this.#wal.hasRoomFor(bytes)
  }

  /** The durable facts about this node's peers. */
  get peers(): ReadonlyMap<NodeId, PeerRecord> {
    return this.#peers
  }

  /**
   * The last entry that a restart is certain to find. Based on completed writes, which Raft may not have processed yet.
   */
  get durableIndex(): LogIndex {
    return this.#durableIndex
  }

  /** The log begins after this entry. */
  get base(): SnapshotPosition {
    return this.#base
  }

  /** The bytes that are appended but not yet on disk. */
  get pendingBytes(): number {
    return this.#pendingBytes
  }

  /** How long the oldest unfinished write has been waiting, in milliseconds; 0 when there is none. */
  get oldestWriteAgeMs(): number {
    return this.#wal.oldestWriteAgeMs
  }

  /**
   * Appends all writes of one turn, and new facts about peers, as one batch of the durable log. Calls `onDurable` when
   * it is on disk, in the order of the calls.
   */
  append(writes: readonly WriteEffect[], peers: readonly PeerRecord[], onDurable: () => void): void {
    const batch: Appended[] = []
    let lastIndex: LogIndex | undefined
    for (const peer of peers) {
      this.#peers.set(peer.nodeId, peer)
      batch.push(encodeRaftRecord('peer', peer))
    }
    for (const { hardState, entries } of writes) {
      if (hardState !== undefined) {
        this.#hardState = hardState
        batch.push(encodeRaftRecord('hardState', hardState))
      }
      this.#addEntries(batch, entries)
      lastIndex = entries.at(-1)?.index ?? lastIndex
    }
    this.#appendBatch(batch, () => {
      if (lastIndex !== undefined) this.#durableIndex = lastIndex
      onDurable()
    })
  }

  /** Resolves when everything appended so far is on disk. @throws WalFailedError, WalClosedError */
  flushed(): Promise<void> {
    return new Promise((resolve, reject) => this.#wal.append([], resolve, reject))
  }

  /**
   * Compacts the log up to `through`, which a durable snapshot covers: durably records the new base, then removes the
   * files that are no longer needed. Resolves when they are gone.
   */
  async compact(through: LogIndex): Promise<void> {
    if (through <= this.#base.index) return
    assert(through <= this.#lastIndex, 'only a prefix of the log is compacted')
    hit('raft.compaction.before-write')
    const term = this.#terms.termAt(through)
    this.#terms.compactTo(through, this.#lastIndex)
    const row = this.#entryIndex.rowOf((through + 1) as LogIndex)
    const keep = through === this.#lastIndex ? this.#entryIndex.endRow : row
    assert(keep !== undefined, 'the first remaining entry is in the log')
    this.#entryIndex.dropBefore(keep)
    const position = keep < this.#entryIndex.endRow ? this.#entryIndex.positionAt(keep) : undefined
    await this.#checkpoint({ index: through, term }, false, position)
    hit('raft.compaction.removed')
  }

  /**
   * Replaces the whole log by an installed snapshot. Resolves when that is durable and the old entries cannot reappear.
   */
  async beginAfter(snapshot: SnapshotPosition): Promise<void> {
    assert(snapshot.index >= this.#base.index, 'an installed snapshot is not older than the beginning of the log')
    this.#terms = new TermRuns(snapshot.index, snapshot.term, [])
    this.#entryIndex.clear()
    this.#lastIndex = snapshot.index
    await this.#checkpoint(snapshot, true, undefined)
  }

  /** Clears the lost-log mark, because the log is complete again. Calls `done` when that is durable. */
  clearLostLog(done: () => void = () => {}): void {
    this.#hasLostLog = false
    this.#appendBatch([encodeRaftRecord('doubt', false)], done)
  }

  /**
   * The first entry of a suffix of the log, ending with `to`, that takes at most about `bytesMax` on disk. The entries
   * of one record count together.
   */
  firstWithin(to: LogIndex, bytesMax: number): LogIndex {
    const index = this.#entryIndex
    const last = index.rowOf(to)
    const begin = (this.#base.index + 1) as LogIndex
    if (last === undefined) return begin
    const row = index.rowFrom(Math.max(0, index.positionAt(last) - bytesMax) as Position)
    return row === index.firstRow ? begin : index.firstIndexAt(row)
  }

  /**
   * Loads durable entries `from`…`to`: at least the first one, then as many as fit into about `bytesMax`. Returns
   * fewer, or none, only if they were overwritten or compacted meanwhile; then they are no longer needed.
   */
  async load(from: LogIndex, to: LogIndex, bytesMax: number): Promise<Entry[]> {
    // The load may have waited, and the log may have been truncated or compacted meanwhile.
    if (from > this.#lastIndex || from <= this.#base.index) return []
    const row = this.#entryIndex.rowOf(from)
    assert(row !== undefined, 'only entries that are in the log are loaded')
    const load = new EntryLoad(this.#entryIndex, row, from, to, bytesMax)
    const truncations = this.#truncations
    try {
      await this.#wal.readRange(this.#entryIndex.positionAt(row), bytesMax, (record) => load.visit(record))
    } catch (error) {
      if (!(error instanceof WalRemovedError)) throw error
    }
    assert(load.entries.length > 0 || truncations !== this.#truncations, 'entries of the log can be loaded')
    return load.entries
  }

  close(): Promise<void> {
    return this.#wal.close()
  }

  /**
   * Writes again everything that must survive the removal of older files, then removes them.
   *
   * @param keepFrom the position of the first entry that stays in the log, if there is one
   */
  async #checkpoint(base: SnapshotPosition, discard: boolean, keepFrom: Position | undefined): Promise<void> {
    this.#base = base
    this.#truncations++
    const batch = [
      encodeRaftRecord('base', { position: base, discard }),
      encodeRaftRecord('hardState', this.#hardState),
      encodeRaftRecord('doubt', this.#hasLostLog),
    ]
    if (this.#bootstrap !== undefined) batch.push(encodeRaftRecord('bootstrap', this.#bootstrap))
    for (const peer of this.#peers.values()) batch.push(encodeRaftRecord('peer', peer))
    const [position] = await new Promise<readonly Position[]>((resolve, reject) => {
      const onDurable = (): void => {
        // Writes complete in order, so all writes of a discarded log have already completed.
        this.#durableIndex = discard ? base.index : (Math.max(this.#durableIndex, base.index) as LogIndex)
        resolve(positions)
      }
      const positions = this.#appendBatch(batch, onDurable, reject)
    })
    if (!discard) hit('raft.compaction.durable')
    await this.#wal.removeBefore(keepFrom ?? position!)
  }

  #addEntries(batch: Appended[], entries: readonly Entry[]): void {
    const [first] = entries
    if (first === undefined) return
    if (first.index <= this.#lastIndex) this.#truncations++
    this.#terms.truncateFrom(first.index)
    for (const { index, term } of entries) this.#terms.append(index, term)
    this.#lastIndex = entries.at(-1)!.index
    for (let start = 0; start < entries.length;) {
      const end = recordEnd(entries, start, this.#recordBytesMax)
      const payload = encodeEntries(entries, start, end)
      batch.push({ type: RaftRecordType.entries, payload, firstIndex: entries[start]!.index })
      start = end
    }
  }

  #appendBatch(
    records: readonly Appended[],
    onDurable: () => void,
    onFailed?: (error: Error) => void,
  ): readonly Position[] {
    let bytes = 0
    for (const { payload } of records) bytes += payload.length
    this.#pendingBytes += bytes
    const written = (): void => {
      this.#pendingBytes -= bytes
      onDurable()
    }
    const positions = this.#wal.append(records, written, onFailed)
    assert(positions.length === records.length, 'every record has a position')
    for (const [at, { firstIndex }] of records.entries()) {
      if (firstIndex !== undefined) this.#entryIndex.put(firstIndex, positions[at]!)
    }
    return positions
  }
}

interface Appended extends WalRecord {
  /** Only in a record of entries. */
  readonly firstIndex?: LogIndex
}
