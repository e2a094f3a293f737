import { type Clock, hit, type Timer } from '../base/index.ts'
import { isOutOfSpace } from './disk.ts'
import { DATA_OFFSET } from './format.ts'
import { type LogDirectory, makeSegment, removeUnfinished, type Segment, segmentPath } from './segment.ts'

/**
 * The number of empty segments kept ready. Two: when the second one cannot be created, space is low, and the rest of
 * the current segment and the first spare can still take decisions.
 */
export const SPARES = 2

const BACK_OFF_MS_MIN = 100
const BACK_OFF_MS_MAX = 5000

export interface SpareSegmentsOptions {
  readonly store: LogDirectory
  readonly clock: Clock
  readonly segmentBytesMax: number
  /** All segments in order; new ones are added at its end. */
  readonly segments: Segment[]
  /** Called when a new segment is ready. */
  readonly onReady: () => void
  /** Called for any error other than a lack of space. Fatal. */
  readonly onError: (error: unknown) => void
  /** Called when there is no space for a segment that a write is waiting for. Fatal. */
  readonly onExhausted: (error: unknown) => void
}

/** Preallocates segments, in the background, so that the log never waits for the next one. */
export class SpareSegments {
  readonly #options: SpareSegmentsOptions
  #wanted = 0
  #urgent = 0
  #running: Promise<void> | undefined
  #timer: Timer | undefined
  #backOffMs = BACK_OFF_MS_MIN
  #low = false
  #closed = false

  constructor(options: SpareSegmentsOptions) {
    this.#options = options
  }

  /** True from the first lack of space until all spares exist again. */
  get low(): boolean {
    return this.#low
  }

  /** Ensures that all segments up to `number`, and SPARES more, are created. */
  want(number: number): void {
    this.#wanted = Math.max(this.#wanted, number + SPARES)
    if (this.#timer === undefined) this.#run()
  }

  /** Tries again at once, because files were removed and there may be space now. */
  retryNow(): void {
    if (this.#timer === undefined) return
    this.#options.clock.cancel(this.#timer)
    this.#timer = undefined
    this.#run()
  }

  /** Creates segment `number` at once, because a write is waiting for it. A lack of space is then fatal. */
  need(number: number): void {
    this.#urgent = number
    if (this.#timer !== undefined) this.#options.clock.cancel(this.#timer)
    this.#timer = undefined
    this.#run()
  }

  /** Stops; resolves when the work in progress has ended. */
  async close(): Promise<void> {
    this.#closed = true
    if (this.#timer !== undefined) this.#options.clock.cancel(this.#timer)
    await this.#running
  }

  #run(): void {
    if (this.#running !== undefined || this.#closed || this.#lastNumber() >= this.#wanted) return
    this.#running = this.#makeAll().finally(() => {
      this.#running = undefined
      // More segments may have been requested meanwhile.
      if (this.#timer === undefined) this.#run()
    })
  }

  #lastNumber(): number {
    return this.#options.segments.at(-1)?.number ?? 0
  }

  async #makeAll(): Promise<void> {
    try {
      while (!this.#closed && this.#lastNumber() < this.#wanted) await this.#makeOne()
      this.#backOffMs = BACK_OFF_MS_MIN
      if (!this.#closed) this.#low = false
    } catch (error) {
      this.#closed ||= !isOutOfSpace(error)
      if (!isOutOfSpace(error)) return this.#options.onError(error)
      await this.#onOutOfSpace(error)
    }
  }

  async #makeOne(): Promise<void> {
    const { store, segments, segmentBytesMax: size } = this.#options
    const last = segments.at(-1)
    const segment = { number: (last?.number ?? 0) + 1, base: (last?.base ?? 0) + (last?.size ?? 0), size }
    hit('wal.segment.before-make')
    await makeSegment(store, segment)
    hit('wal.segment.made')
    const file = await store.disk.openFile(segmentPath(store.directory, segment.number), { durable: true })
    segments.push({ ...segment, dataEnd: DATA_OFFSET, file })
    this.#options.onReady()
  }

  async #onOutOfSpace(error: unknown): Promise<void> {
    const { store, clock } = this.#options
    try {
      // An unfinished spare is useless and takes space that others need.
      await removeUnfinished(store.disk, store.directory)
    } catch (removeError) {
      this.#closed = true
      return this.#options.onError(removeError)
    }
    if (this.#urgent > this.#lastNumber()) {
      this.#closed = true
      return this.#options.onExhausted(error)
    }
    this.#low = true
    if (this.#closed) return
    this.#timer = clock.after(this.#backOffMs, () => {
      this.#timer = undefined
      this.#run()
    })
    this.#backOffMs = Math.min(this.#backOffMs * 2, BACK_OFF_MS_MAX)
  }
}
