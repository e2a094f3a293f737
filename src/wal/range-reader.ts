import { assert } from '../base/index.ts'
import type { DiskFile } from './disk.ts'
import { withFile } from './disk.ts'
import { WalDamagedError, WalRemovedError } from './errors.ts'
import { DATA_OFFSET, MARK_TYPE, type Position, RECORD_HEAD_BYTES, recordSize } from './format.ts'
import { type LogDirectory, type Segment, segmentPath } from './segment.ts'
import type { StoredRecord } from './segment-scanner.ts'

const READ_BYTES = 256 * 1024

/** Reads and checks durable records of a running log, while writing continues. */
export class RangeReader {
  readonly #store: LogDirectory
  readonly #segments: readonly Segment[]
  readonly #inFlight = new Set<Promise<unknown>>()
  /** Everything before this position is removed, or is about to be. */
  #begin = 0

  constructor(store: LogDirectory, segments: readonly Segment[]) {
    this.#store = store
    this.#segments = segments
  }

  /** Refuses reads before `position` from now on; resolves when earlier reads have ended. */
  async forget(position: number): Promise<void> {
    this.#begin = Math.max(this.#begin, position)
    await Promise.allSettled(this.#inFlight)
  }

  /** Visits records in order from `position` on; see Wal.readRange. */
  async readRange(position: Position, bytesMax: number, visit: (record: StoredRecord) => boolean): Promise<void> {
    const reading = this.#readRange(position, bytesMax, visit)
    this.#inFlight.add(reading)
    try {
      await reading
    } finally {
      this.#inFlight.delete(reading)
    }
  }

  async #readRange(position: Position, bytesMax: number, visit: (record: StoredRecord) => boolean): Promise<void> {
    let left = bytesMax
    const first = this.#segmentAt(position)
    let offset = position - first.base
    // A copy, because removals may take away the first segments while this reads.
    for (const segment of this.#segments.slice(this.#segments.indexOf(first))) {
      if (left <= 0) return
      const path = segmentPath(this.#store.directory, segment.number)
      // The file is opened for this read only. So nothing is shared with the writer, and no file is closed during a
      // read.
      if (segment.dataEnd > offset)
        left = await withFile(this.#store.disk, path, (file) => this.#visitSegment(file, segment, offset, left, visit))
      offset = DATA_OFFSET
    }
  }

  /** Visits one segment's records. Returns how many more bytes may be visited; 0 means stop. */
  async #visitSegment(
    file: DiskFile,
    segment: Segment,
    from: number,
    bytesMax: number,
    visit: (record: StoredRecord) => boolean,
  ): Promise<number> {
    const window = new Window(file, segment)
    let left = bytesMax
    for (let offset = from; offset < segment.dataEnd;) {
      const record = await this.#record(window, segment, offset)
      offset += RECORD_HEAD_BYTES + record.payload.length
      if (record.type >= MARK_TYPE) continue
      left -= record.payload.length
      if (!visit(record) || left <= 0) return 0
    }
    return left
  }

  async #record(window: Window, segment: Segment, offset: number): Promise<StoredRecord> {
    await window.load(offset, RECORD_HEAD_BYTES)
    const length = window.has(offset, RECORD_HEAD_BYTES) ? window.bytes.readUInt32BE(offset - window.start) : 0
    // A damaged length must not cause a read beyond the segment.
    if (length <= segment.size - offset) await window.load(offset, RECORD_HEAD_BYTES + length)
    const at = offset - window.start
    const position = (segment.base + offset) as Position
    if (recordSize(window.bytes, at, window.bytes.length, position, this.#store.salt) === 0) {
      const path = segmentPath(this.#store.directory, segment.number)
      throw new WalDamagedError(path, offset, 'a record that was written here does not read back')
    }
    const payload = window.bytes.subarray(at + RECORD_HEAD_BYTES, at + RECORD_HEAD_BYTES + length)
    return { type: window.bytes[at + 4]!, payload, position }
  }

  #segmentAt(position: number): Segment {
    if (position < this.#begin) throw new WalRemovedError(position, this.#begin)
    const segment = this.#segments.findLast((candidate) => candidate.base <= position)
    assert(segment !== undefined && position - segment.base >= DATA_OFFSET, 'a position comes from append or replay')
    return segment
  }
}

/** A piece of a file in memory. */
class Window {
  readonly #file: DiskFile
  readonly #segment: Segment
  start = 0
  bytes: Buffer = Buffer.alloc(0)

  constructor(file: DiskFile, segment: Segment) {
    this.#file = file
    this.#segment = segment
  }

  has(offset: number, length: number): boolean {
    return offset >= this.start && offset + length <= this.start + this.bytes.length
  }

  /**
   * Reads the file from `offset` on, unless `length` bytes are already here. Always allocates new memory, because
   * records keep views of the old one.
   */
  async load(offset: number, length: number): Promise<void> {
    if (this.has(offset, length)) return
    // Reads only bytes that are durable now. A write may complete during the read, and the old bytes must not be
    // mistaken for the new ones.
    const wanted = Math.min(Math.max(length, READ_BYTES), this.#segment.dataEnd - offset)
    const bytes = Buffer.allocUnsafeSlow(wanted)
    this.bytes = bytes.subarray(0, await this.#file.read(bytes, offset))
    this.start = offset
  }
}
