import { assert } from '../../../base/index.ts'
import { type LogIndex, NO_INDEX } from '../../../protocol/index.ts'
import type { Position } from '../../../wal/index.ts'

/** Rows per chunk. Growing by chunks needs no copy, and never twice the memory. */
const CHUNK_ROWS = 16_384

interface Chunk {
  readonly firstIndexes: Float64Array
  readonly positions: Float64Array
}

/**
 * The position of each entry in the durable log. Each record of entries has one row of 16 bytes, so a million entries
 * that were written one by one take 16 MB, and batched ones far less.
 *
 * 1. First indexes and positions ascend strictly: a record contains the entries from its first index up to the next
 *    row's.
 * 2. A record whose end was overwritten (Raft §5.3) keeps its row; by rule 1, its overwritten entries no longer count.
 * 3. A row keeps its number when earlier rows are dropped.
 */
export class EntryIndex {
  #chunks: Chunk[] = []
  /** The number of chunks dropped from the beginning. */
  #droppedChunks = 0
  #firstRow = 0
  #endRow = 0

  /** The number of the first row. */
  get firstRow(): number {
    return this.#firstRow
  }

  /** The number after that of the last row. */
  get endRow(): number {
    return this.#endRow
  }

  /** Adds a record at `position` that begins with entry `firstIndex`. Drops the rows from that index on. */
  put(firstIndex: LogIndex, position: Position): void {
    this.#truncateFrom(firstIndex)
    const row = this.#endRow
    if (row === (this.#droppedChunks + this.#chunks.length) * CHUNK_ROWS) {
      this.#chunks.push({
        firstIndexes: new Float64Array(CHUNK_ROWS),
        positions: new Float64Array(CHUNK_ROWS),
      })
    }
    const chunk = this.#chunkOf(row)
    chunk.firstIndexes[row % CHUNK_ROWS] = firstIndex
    chunk.positions[row % CHUNK_ROWS] = position
    this.#endRow = row + 1
  }

  /** The row of the record with entry `index`, or undefined when the rows begin after it. */
  rowOf(index: LogIndex): number | undefined {
    const next = this.#firstRowWhere((row) => this.firstIndexAt(row) > index)
    return next === this.#firstRow ? undefined : next - 1
  }

  /** The first row whose record is at or after `position`; `endRow` when there is none. */
  rowFrom(position: Position): number {
    return this.#firstRowWhere((row) => this.positionAt(row) >= position)
  }

  firstIndexAt(row: number): LogIndex {
    return this.#chunkOf(row).firstIndexes[row % CHUNK_ROWS] as LogIndex
  }

  positionAt(row: number): Position {
    return this.#chunkOf(row).positions[row % CHUNK_ROWS] as Position
  }

  /** Forgets the rows before `row`. */
  dropBefore(row: number): void {
    assert(row >= this.#firstRow && row <= this.#endRow, 'a row of the entry index exists')
    this.#firstRow = row
    const dropped = Math.floor(row / CHUNK_ROWS) - this.#droppedChunks
    this.#chunks = this.#chunks.slice(dropped)
    this.#droppedChunks += dropped
  }

  /** Forgets all rows. */
  clear(): void {
    this.#truncateFrom(NO_INDEX)
  }

  #chunkOf(row: number): Chunk {
    const chunk = this.#chunks[Math.floor(row / CHUNK_ROWS) - this.#droppedChunks]
    assert(row >= this.#firstRow && chunk !== undefined, 'a row of the entry index exists')
    return chunk
  }

  /** Binary search: `holds` must be false for a prefix of the rows and true for all others. */
  #firstRowWhere(holds: (row: number) => boolean): number {
    let low = this.#firstRow
    let high = this.#endRow
    while (low < high) {
      const middle = (low + high) >>> 1
      if (holds(middle)) high = middle
      else low = middle + 1
    }
    return low
  }

  #truncateFrom(index: LogIndex): void {
    while (this.#endRow > this.#firstRow && this.firstIndexAt(this.#endRow - 1) >= index) this.#endRow--
    const needed = Math.ceil(this.#endRow / CHUNK_ROWS) - this.#droppedChunks
    // One empty chunk is kept, so that repeated truncations at a chunk's border do not allocate each time.
    if (this.#chunks.length > needed + 1) this.#chunks.length = needed + 1
  }
}
