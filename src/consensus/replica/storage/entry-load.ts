import type { Entry, LogIndex } from '../../../protocol/index.ts'
import type { StoredRecord } from '../../../wal/index.ts'
import type { EntryIndex } from './entry-index.ts'
import { decodeEntries } from './records.ts'

/** One `load` in progress: selects the wanted entries from the records read. */
export class EntryLoad {
  readonly entries: Entry[] = []
  readonly #index: EntryIndex
  readonly #from: LogIndex
  readonly #to: LogIndex
  #row: number
  #bytesLeft: number

  constructor(index: EntryIndex, row: number, from: LogIndex, to: LogIndex, bytesMax: number) {
    this.#index = index
    this.#row = row
    this.#from = from
    this.#to = to
    this.#bytesLeft = bytesMax
  }

  /** Returns false when no more records are needed. */
  visit(record: StoredRecord): boolean {
    // The log was truncated or compacted during the read.
    if (this.#row >= this.#index.endRow || this.#row < this.#index.firstRow) return false
    // Other records are in between: hard states, peers, and entries that were overwritten later.
    if (record.position !== this.#index.positionAt(this.#row)) return true
    this.#row++
    const end = this.#row < this.#index.endRow ? this.#index.firstIndexAt(this.#row) - 1 : this.#to
    const last = Math.min(end, this.#to)
    decodeEntries(record.payload, (entry) => {
      if (entry.index >= this.#from && entry.index <= last) this.#take(entry)
    })
    return this.#bytesLeft > 0 && last < this.#to
  }

  #take(entry: Entry): void {
    if (this.#bytesLeft <= 0) return
    this.#bytesLeft -= entry.data.length
    this.entries.push(entry)
  }
}
