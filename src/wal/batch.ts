import type { WalFailedError } from './errors.ts'
import { EMPTY_BATCH_BYTES, encodeFramedRecord, encodeFrameOfBatch, MARK_BYTES, RECORD_HEAD_BYTES } from './format.ts'

/** The beginning of a batch, and the size of its segment. */
export interface BatchPosition {
  /** The segment's number. */
  readonly segment: number
  readonly base: number
  readonly size: number
  readonly offset: number
}

interface Waiter {
  readonly onDurable: () => void
  readonly onFailed: ((error: WalFailedError) => void) | undefined
}

/**
 * One write in preparation: space for a mark, the records, space for an end. It is filled while the previous write is
 * in progress. Mark and end are filled in last, when the end of the previous write is known to be durable.
 */
export class Batch {
  readonly start: BatchPosition
  /** The time of its beginning, by the log's clock. */
  readonly sinceMs: number
  readonly #salt: number
  #bytes: Buffer
  #length = EMPTY_BATCH_BYTES
  #count = 0
  /** Called in order, once the batch is durable or the log has failed. */
  readonly waiters: Waiter[] = []

  /** @param bytes the initial memory; replaced by a larger buffer when needed */
  constructor(start: BatchPosition, sinceMs: number, salt: number, bytes: Buffer) {
    this.start = start
    this.sinceMs = sinceMs
    this.#salt = salt
    this.#bytes = bytes
  }

  get count(): number {
    return this.#count
  }

  /** The size so far, including mark and end. */
  get length(): number {
    return this.#length
  }

  /** The offset in the segment directly after the batch. */
  get end(): number {
    return this.start.offset + this.#length
  }

  /** The memory, for reuse after the write. */
  get memory(): Buffer {
    return this.#bytes
  }

  /** Whether a record of `length` payload bytes still fits in the segment. */
  fits(length: number): boolean {
    return this.end + RECORD_HEAD_BYTES + length <= this.start.size
  }

  /** Copies a record in and returns its position. */
  add(type: number, payload: Uint8Array): number {
    const at = MARK_BYTES + this.#length - EMPTY_BATCH_BYTES
    this.#reserve(RECORD_HEAD_BYTES + payload.length)
    const position = this.start.base + this.start.offset + at
    encodeFramedRecord(this.#bytes, at, position, this.#salt, type, payload)
    this.#count++
    return position
  }

  /** Fills in mark and end, and returns the bytes to write. */
  finish(syncedUpTo: number): Buffer {
    const position = this.start.base + this.start.offset
    const frame = { syncedUpTo, length: this.#length, count: this.#count }
    encodeFrameOfBatch(this.#bytes, 0, position, this.#salt, frame)
    return this.#bytes.subarray(0, this.#length)
  }

  #reserve(size: number): void {
    const needed = this.#length + size
    if (needed > this.#bytes.length) {
      const grown = Buffer.allocUnsafeSlow(Math.max(needed, this.#bytes.length * 2))
      this.#bytes.copy(grown, 0, 0, this.#length)
      this.#bytes = grown
    }
    this.#length = needed
  }
}
