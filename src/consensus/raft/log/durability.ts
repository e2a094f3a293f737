import { assert } from '../../../base/index.ts'
import { type LogIndex, NO_INDEX, type Term } from '../../../protocol/raft-messages.ts'
import type { WriteId } from '../types.ts'
import { higher, lower, offset } from './positions.ts'

interface PendingWrite {
  readonly writeId: WriteId
  readonly term: Term
  /** The log will be durable up to here once this write is. Decreases when the log is truncated. */
  lastIndex: LogIndex
}

/**
 * Tracks which prefix of the log is on disk.
 *
 * Writes complete in order, so one completion also covers all earlier writes. An index is not enough to match a
 * completion to its write (ABA): suppose entry 7 is written, truncated, and written again by another leader. The
 * completion of the FIRST write would then make the new entry 7 appear durable. So each write has its own number, and
 * truncating the log also lowers what the pending writes will prove.
 *
 * Invariants, checked by validate():
 * 1. The ids of pending writes ascend, and are higher than the last completed one.
 * 2. Neither durableIndex nor any pending write is beyond the log's last entry.
 */
export class Durability {
  #durableIndex: LogIndex
  #lastWriteId = 0 as WriteId
  #completedWriteId = 0 as WriteId
  #pending: PendingWrite[] = []

  /** @param durableIndex the last entry found on disk at start-up */
  constructor(durableIndex: LogIndex) {
    this.#durableIndex = durableIndex
  }

  /** The log is on disk up to here. */
  get durableIndex(): LogIndex {
    return this.#durableIndex
  }

  get nextWriteId(): WriteId {
    return (this.#lastWriteId + 1) as WriteId
  }

  /** True when this write, and therefore all earlier ones, are on disk. */
  isCompleted(writeId: WriteId): boolean {
    return writeId <= this.#completedWriteId
  }

  /**
   * Registers a write. `lastIndex` is the last entry of the log that includes it, or NO_INDEX for a write without
   * entries.
   */
  begin(term: Term, lastIndex: LogIndex): WriteId {
    this.#lastWriteId = this.nextWriteId
    this.#pending.push({ writeId: this.#lastWriteId, term, lastIndex })
    return this.#lastWriteId
  }

  /** The log was truncated from `index` on, so no earlier write can prove more than the rest. */
  truncateFrom(index: LogIndex): void {
    const left = offset(index, -1)
    this.#durableIndex = lower(this.#durableIndex, left)
    for (const write of this.#pending) write.lastIndex = lower(write.lastIndex, left)
  }

  /**
   * A durable snapshot covers the log up to `index`, so that part counts as durable even if its entries were not
   * written: a restarted node whose log is shorter begins it at the snapshot.
   */
  coverTo(index: LogIndex): void {
    this.#durableIndex = higher(this.#durableIndex, index)
  }

  /**
   * The whole log was discarded and begins again after a durable snapshot at `index`. Completions of writes to the old
   * log may still arrive; they prove nothing about entries after the snapshot (ABA again).
   */
  beginAfter(index: LogIndex): void {
    this.#durableIndex = index
    for (const write of this.#pending) write.lastIndex = lower(write.lastIndex, index)
  }

  /**
   * A write completed. Returns false and changes nothing when the write is not pending (a duplicate, or of another
   * term).
   */
  complete(writeId: WriteId, term: Term): boolean {
    const at = this.#pending.findIndex((write) => write.writeId === writeId)
    if (at < 0 || this.#pending[at]!.term !== term) return false
    for (const write of this.#pending.splice(0, at + 1))
      this.#durableIndex = higher(this.#durableIndex, write.lastIndex)
    this.#completedWriteId = writeId
    return true
  }

  /** @throws InvariantError when an invariant of this type does not hold */
  validate(lastIndex: LogIndex): void {
    assert(this.#durableIndex <= lastIndex, 'durableIndex is not beyond the last entry')
    let previous: number = this.#completedWriteId
    for (const write of this.#pending) {
      assert(write.writeId > previous && write.writeId <= this.#lastWriteId, 'the ids of pending writes ascend')
      assert(write.lastIndex <= lastIndex, 'no pending write is beyond the last entry')
      assert(write.lastIndex >= NO_INDEX, 'an index is never negative')
      previous = write.writeId
    }
  }
}
