import { hit } from '../base/index.ts'
import type { RangeReader } from './range-reader.ts'
import { type LogDirectory, type Segment, segmentPath } from './segment.ts'

export interface SegmentRemovalOptions {
  readonly store: LogDirectory
  /** All segments in order; removal takes them from the beginning. */
  readonly segments: Segment[]
  readonly reader: RangeReader
  /** The number of the segment with the last durable batch. This one and all later ones stay. */
  readonly activeNumber: () => number
  /** Appends a record which says that the log now begins at `begin`; resolves when it is on disk. */
  readonly recordBegin: (begin: number) => Promise<void>
  /** True when the log has failed or is closing; then nothing more is removed. */
  readonly stopped: () => boolean
  readonly onError: (what: string, error: unknown) => void
}

/**
 * Removes the oldest segments of a running log.
 *
 * First it appends a record of the position at which the log will begin, so that a lost file is never mistaken for a
 * removed one. That record also protects the records that replace the removed ones: either its batch and all batches
 * before it are intact, or recovery finds files missing without such a record.
 *
 * Then it removes one file at a time, oldest first, and makes each removal durable before the next one. So a crash at
 * any step leaves no gap in the numbers.
 *
 * The files are not reused as spares. A spare must contain zeros, because they reveal a lost sector (see
 * hasLostSector), and overwriting old bytes with zeros costs as much as a new file.
 */
export class SegmentRemoval {
  readonly #options: SegmentRemovalOptions
  #running: Promise<void> = Promise.resolve()

  constructor(options: SegmentRemovalOptions) {
    this.#options = options
  }

  /** Removes the segments that end before `position`, after all removals requested earlier. */
  before(position: number): Promise<void> {
    this.#running = this.#running.then(() => this.#remove(position))
    return this.#running
  }

  /** Resolves when the removal in progress has ended. */
  async close(): Promise<void> {
    await this.#running.catch(() => undefined)
  }

  async #remove(position: number): Promise<void> {
    const { segments, reader, recordBegin, stopped, onError } = this.#options
    const end = this.#endOfRemovable(position)
    if (end === undefined || stopped()) return
    await recordBegin(end)
    await reader.forget(end)
    while (segments[0]!.base < end && !stopped()) {
      const path = segmentPath(this.#options.store.directory, segments[0]!.number)
      try {
        await this.#removeFirst(path)
      } catch (error) {
        return onError(`${path} could not be removed`, error)
      }
    }
  }

  /** The end of the last segment that is entirely before `position`, or undefined. */
  #endOfRemovable(position: number): number | undefined {
    const active = this.#options.activeNumber()
    const last = this.#options.segments.findLast(({ number, base, size }) => number < active && base + size <= position)
    return last === undefined ? undefined : last.base + last.size
  }

  async #removeFirst(path: string): Promise<void> {
    const { store, segments } = this.#options
    hit('wal.removal.before')
    await store.disk.remove(path)
    await store.disk.syncDirectory(store.directory)
    hit('wal.removal.after')
    segments.shift()
  }
}
