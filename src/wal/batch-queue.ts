import { assert, type Clock } from '../base/index.ts'
import { Batch, type BatchPosition } from './batch.ts'
import { DATA_OFFSET, EMPTY_BATCH_BYTES, RECORD_HEAD_BYTES } from './format.ts'
import { type Segment, segmentOf } from './segment.ts'

/** A batch of at least this size takes no more records. */
const BATCH_BYTES_MAX = 1024 * 1024
const BATCH_MEMORY_BYTES = 64 * 1024

export interface BatchQueueOptions {
  /** The position directly after the last durable batch. */
  readonly begin: BatchPosition
  readonly salt: number
  readonly clock: Clock
  readonly segmentBytesMax: number
  /** All segments in order, including spares. */
  readonly segments: readonly Segment[]
  /** Called when the queue continues in the segment of this number, which may not be ready yet. */
  readonly onRollOver: (segment: number) => void
}

/** The batches that wait to be written. It assigns each record its position as soon as it is appended. */
export class BatchQueue {
  readonly #options: BatchQueueOptions
  /** Batches that take no more records, in order. The open one follows them. */
  readonly #sealed: Batch[] = []
  #sealedBytes = 0
  #open: Batch | undefined
  /** The beginning of the next batch, while there is no open one. */
  #next: BatchPosition
  readonly #memory: Buffer[] = []

  constructor(options: BatchQueueOptions) {
    this.#options = options
    this.#next = options.begin
  }

  get bytes(): number {
    return this.#sealedBytes + (this.#open?.length ?? 0)
  }

  /** All batches in order. */
  get batches(): readonly Batch[] {
    return this.#open === undefined ? this.#sealed : [...this.#sealed, this.#open]
  }

  /** The batch that is written next; it may still take records. */
  get first(): Batch | undefined {
    return this.#sealed[0] ?? this.#open
  }

  get last(): Batch | undefined {
    return this.#open ?? this.#sealed.at(-1)
  }

  /** Adds a record and returns its position. */
  add(type: number, payload: Uint8Array): number {
    return this.#batchFor(payload.length).add(type, payload)
  }

  /** The open batch. It becomes durable after everything before it. */
  get open(): Batch {
    return this.#open ?? this.#batchFor(0)
  }

  /**
   * Begins a batch without records, which proves the previous one. Does nothing and returns false if that would need a
   * new segment.
   */
  addMark(): boolean {
    if (this.#next.offset + EMPTY_BATCH_BYTES > this.#next.size) return false
    this.#begin()
    return true
  }

  /** Returns the batch that is written next, and closes it to further records. It stays here until `shift`. */
  seal(): Batch | undefined {
    if (this.#sealed.length === 0) this.#seal()
    return this.#sealed[0]
  }

  /** Removes the first batch, because its write begins. */
  shift(): void {
    this.#sealedBytes -= this.#sealed.shift()?.length ?? 0
  }

  /** Reuses the memory of a written batch. */
  recycle({ memory }: Batch): void {
    if (this.#memory.length < 2 && memory.length <= 2 * BATCH_BYTES_MAX) this.#memory.push(memory)
  }

  /**
   * The open batch, if a record of `size` bytes fits into it; otherwise a new one, in the next segment if necessary.
   */
  #batchFor(size: number): Batch {
    if (this.#open !== undefined) {
      if (this.#open.length < BATCH_BYTES_MAX && this.#open.fits(size)) return this.#open
      this.#seal()
    }
    const { offset, size: segmentBytes } = this.#next
    if (offset + EMPTY_BATCH_BYTES + RECORD_HEAD_BYTES + size > segmentBytes) this.#rollOver()
    return this.#begin()
  }

  #begin(): Batch {
    const { clock, salt } = this.#options
    const memory = this.#memory.pop() ?? Buffer.allocUnsafeSlow(BATCH_MEMORY_BYTES)
    this.#open = new Batch(this.#next, clock.monotonicMs(), salt, memory)
    return this.#open
  }

  #seal(): void {
    const batch = this.#open
    if (batch === undefined) return
    this.#next = { ...this.#next, offset: batch.end }
    this.#sealed.push(batch)
    this.#sealedBytes += batch.length
    this.#open = undefined
  }

  #rollOver(): void {
    const { segments, segmentBytesMax, onRollOver } = this.#options
    const { segment, base, size } = this.#next
    const next = segmentOf(segments, segment + 1)
    assert(next === undefined || next.number === segment + 1, 'segments are numbered without a gap')
    this.#next = { segment: segment + 1, base: base + size, size: next?.size ?? segmentBytesMax, offset: DATA_OFFSET }
    onRollOver(segment + 1)
  }
}
