import { assert } from '../../../base/index.ts'
import { type Entry, EntryKind, type LogIndex, NO_INDEX, NO_TERM } from '../../../protocol/raft-messages.ts'
import { entryBytes, offset } from './positions.ts'

/** Replaces evicted entries, so that their memory is free at once and not only when the array is trimmed. */
const EVICTED: Entry = { term: NO_TERM, index: NO_INDEX, kind: EntryKind.noop, data: new Uint8Array(0) }

/** The memory that an entry takes besides its data: the object, and the view of its bytes. Measured with V8: 186. */
export const ENTRY_MEMORY_BYTES = 192

/** The array is trimmed when it has more than this many evicted slots, and more evicted slots than live entries. */
const EVICTED_SLOTS_MAX = 1024

/**
 * The newest entries of the log, in memory: firstIndex … the log's last index, without a gap.
 *
 * Invariants, checked by validate():
 * 1. The entries are consecutive and begin at firstIndex.
 * 2. `bytes` is the sum of their sizes in memory.
 */
export class EntryCache {
  #slots: Entry[] = []
  /** The slot of firstIndex; the slots before it are evicted. */
  #head = 0
  #firstIndex: LogIndex
  #bytes = 0

  /** @param firstIndex the index that the first appended entry will have */
  constructor(firstIndex: LogIndex) {
    this.#firstIndex = firstIndex
  }

  /** The lowest index in memory; the one after the log's last when the cache is empty. */
  get firstIndex(): LogIndex {
    return this.#firstIndex
  }

  /** The memory that the cached entries take. The shell must make sure that they keep no larger buffers alive. */
  get bytes(): number {
    return this.#bytes
  }

  /** The index of the next appended entry. */
  get endIndex(): LogIndex {
    return offset(this.#firstIndex, this.#slots.length - this.#head)
  }

  append(entry: Entry): void {
    assert(entry.index === this.endIndex, 'cached entries are consecutive')
    this.#slots.push(entry)
    this.#bytes += memoryBytes(entry)
  }

  /** Entries `from` … `to`, both cached. */
  slice(from: LogIndex, to: LogIndex): Entry[] {
    assert(from >= this.#firstIndex && to < this.endIndex, 'only cached entries can be taken from the cache')
    return this.#slots.slice(this.#position(from), this.#position(to) + 1)
  }

  /**
   * The last index, at most `to`, for which the entries from `from` on fit into `bytesMax`. The first entry always
   * fits.
   */
  fitting(from: LogIndex, to: LogIndex, bytesMax: number): LogIndex {
    assert(from >= this.#firstIndex && to < this.endIndex, 'only cached entries can be measured')
    let position = this.#position(from)
    let bytes = entryBytes(this.#slots[position]!)
    const end = this.#position(to)
    while (position < end) {
      bytes += entryBytes(this.#slots[position + 1]!)
      if (bytes > bytesMax) break
      position++
    }
    return offset(from, position - this.#position(from))
  }

  /**
   * Drops the entries from `index` on. The next appended entry will have this index, also when it is below firstIndex.
   */
  truncateFrom(index: LogIndex): void {
    while (this.endIndex > index && this.#slots.length > this.#head) this.#bytes -= memoryBytes(this.#slots.pop()!)
    if (this.#firstIndex > index) this.#firstIndex = index
  }

  /** Drops the oldest entries until at most `bytesMax` are cached, but none beyond `through`. */
  evict(through: LogIndex, bytesMax: number): void {
    while (this.#bytes > bytesMax && this.#firstIndex <= through && this.#head < this.#slots.length) {
      this.#bytes -= memoryBytes(this.#slots[this.#head]!)
      this.#slots[this.#head] = EVICTED
      this.#head++
      this.#firstIndex = offset(this.#firstIndex, 1)
    }
    // Trimming only when most slots are evicted makes eviction O(1) per entry, amortized.
    if (this.#head > EVICTED_SLOTS_MAX && this.#head * 2 > this.#slots.length) {
      this.#slots = this.#slots.slice(this.#head)
      this.#head = 0
    }
  }

  /** @throws InvariantError when an invariant of this type does not hold */
  validate(): void {
    let bytes = 0
    for (let position = this.#head; position < this.#slots.length; position++) {
      const entry = this.#slots[position]!
      assert(this.#position(entry.index) === position, 'cached entries are consecutive')
      bytes += memoryBytes(entry)
    }
    assert(bytes === this.#bytes, '`bytes` is the sum of the sizes of the cached entries')
  }

  #position(index: LogIndex): number {
    return index - this.#firstIndex + this.#head
  }
}

function memoryBytes(entry: Entry): number {
  return entry.data.length + ENTRY_MEMORY_BYTES
}
