import { assert } from '../../../base/index.ts'
import type { Entry, LogIndex, SnapshotPosition, Term } from '../../../protocol/raft-messages.ts'
import type { RecoveredState } from '../types.ts'
import { EntryCache } from './entry-cache.ts'
import { offset } from './positions.ts'
import { TermRuns } from './term-runs.ts'

/**
 * The replicated log as Raft sees it: the terms of all entries, and the bytes of the newest ones. Older bytes are only
 * on disk. The log begins after `baseIndex`, which is 0 at first; compaction raises it, at most to the last entry that
 * a snapshot covers (§7).
 *
 * Invariants, checked by validate():
 * 1. baseIndex <= lastIndex, and the cache ends at lastIndex.
 * 2. Cached entries have the terms that the runs say.
 */
export class Log {
  #baseIndex: LogIndex
  #terms: TermRuns
  #cache: EntryCache
  #lastIndex: LogIndex

  constructor(recovered: RecoveredState) {
    this.#baseIndex = recovered.baseIndex
    this.#lastIndex = recovered.lastIndex
    this.#terms = new TermRuns(recovered.baseIndex, recovered.baseTerm, recovered.termRuns)
    this.#cache = new EntryCache(offset(recovered.lastIndex, 1))
    assert(recovered.lastIndex >= recovered.baseIndex, 'lastIndex is at least baseIndex')
    assert(
      (this.#terms.count === 0) === (recovered.lastIndex === recovered.baseIndex),
      'the term runs cover the whole log',
    )
  }

  /** The log begins after this entry. */
  get baseIndex(): LogIndex {
    return this.#baseIndex
  }

  get lastIndex(): LogIndex {
    return this.#lastIndex
  }

  get lastTerm(): Term {
    return this.#terms.lastTerm
  }

  /** Entries below this index must be loaded from disk. */
  get cachedFrom(): LogIndex {
    return this.#cache.firstIndex
  }

  /** The term at `index`, which must be between baseIndex and lastIndex. */
  termAt(index: LogIndex): Term {
    assert(index <= this.#lastIndex, 'the log has no term beyond its last entry')
    return this.#terms.termAt(index)
  }

  /** True when the entry at `index`, or the base, has this term (§5.3, the consistency check). */
  matches(index: LogIndex, term: Term): boolean {
    return index >= this.#baseIndex && index <= this.#lastIndex && this.#terms.termAt(index) === term
  }

  /** §5.4.1: true when a log that ends with this entry is at least as up-to-date as this log. */
  isUpToDate(lastLogIndex: LogIndex, lastLogTerm: Term): boolean {
    return lastLogTerm > this.lastTerm || (lastLogTerm === this.lastTerm && lastLogIndex >= this.#lastIndex)
  }

  /** The highest index at or below `index` whose term is `term` or less (§5.3, end). */
  highestWithin(index: LogIndex, term: Term): LogIndex {
    return this.#terms.highestWithin(index < this.#lastIndex ? index : this.#lastIndex, term)
  }

  /** Appends consecutive entries. */
  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      this.#cache.append(entry)
      this.#terms.append(entry.index, entry.term)
      this.#lastIndex = entry.index
    }
  }

  /** Removes the entries from `index` on. The caller has checked that none of them is committed. */
  truncateFrom(index: LogIndex): void {
    assert(index > this.#baseIndex && index <= this.#lastIndex, 'only entries of the log can be removed')
    this.#cache.truncateFrom(index)
    this.#terms.truncateFrom(index)
    this.#lastIndex = offset(index, -1)
  }

  /** Forgets the entries up to `through`, which a snapshot covers (§7). The log then begins after `through`. */
  compactTo(through: LogIndex): void {
    assert(through > this.#baseIndex && through <= this.#lastIndex, 'only a prefix of the log can be compacted')
    this.#terms.compactTo(through, this.#lastIndex)
    this.#cache.evict(through, -1)
    this.#baseIndex = through
  }

  /** Replaces the whole log by an installed snapshot (Figure 13, rule 7). */
  beginAfter(snapshot: SnapshotPosition): void {
    this.#baseIndex = snapshot.index
    this.#lastIndex = snapshot.index
    this.#terms = new TermRuns(snapshot.index, snapshot.term, [])
    this.#cache = new EntryCache(offset(snapshot.index, 1))
  }

  /** Cached entries from `from` to at most `to`, limited by `bytesMax`, but at least one. */
  slice(from: LogIndex, to: LogIndex, bytesMax: number): Entry[] {
    return this.#cache.slice(from, this.#cache.fitting(from, to, bytesMax))
  }

  /** Cached entries `from` … `to`, of any size. */
  sliceAll(from: LogIndex, to: LogIndex): Entry[] {
    return this.#cache.slice(from, to)
  }

  /** Evicts entries up to `through`, oldest first, until at most `bytesMax` are cached. */
  evict(through: LogIndex, bytesMax: number): void {
    if (this.#cache.bytes > bytesMax) this.#cache.evict(through, bytesMax)
  }

  /** @throws InvariantError when an invariant of this type does not hold */
  validate(): void {
    this.#terms.validate()
    this.#cache.validate()
    assert(this.#baseIndex <= this.#lastIndex, 'lastIndex is at least baseIndex')
    assert(this.#cache.firstIndex > this.#baseIndex, 'compacted entries are not cached')
    assert(this.#cache.endIndex === offset(this.#lastIndex, 1), 'the cache ends where the log ends')
    if (this.#cache.firstIndex > this.#lastIndex) return
    for (const entry of this.#cache.slice(this.#cache.firstIndex, this.#lastIndex)) {
      assert(this.#terms.termAt(entry.index) === entry.term, 'cached entries have the terms that the runs say')
    }
  }
}
