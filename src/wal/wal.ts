import type { SeamPoints } from '../base/index.ts'
import { assert, type Clock, ConcordatError, systemClock, type Timer, toError, withPoints } from '../base/index.ts'
import type { Batch } from './batch.ts'
import { BatchQueue } from './batch-queue.ts'
import type { DirectoryLock, DiskFile } from './disk.ts'
import { WalClosedError, WalFailedError, WalRecordTooLargeError } from './errors.ts'
import { fencedDisk } from './fenced-disk.ts'
import {
  BEGIN_TYPE,
  DATA_OFFSET,
  EMPTY_BATCH_BYTES,
  encodeBegin,
  MARK_TYPE,
  type Position,
  RECORD_HEAD_BYTES,
} from './format.ts'
import { type OpenedLog, openLogDirectory } from './open-log.ts'
import { RangeReader } from './range-reader.ts'
import { type LogDirectory, type Segment, segmentOf, segmentPath } from './segment.ts'
import { SegmentRemoval } from './segment-removal.ts'
import type { StoredRecord } from './segment-scanner.ts'
import { SpareSegments } from './spare-segments.ts'
import { newStoreId, segmentBytesOf, type WalOptions, type WalRecord } from './wal-options.ts'

/**
 * After this time an idle log writes a mark that proves its last batch, so that later damage to that batch is not
 * mistaken for a torn write.
 */
const IDLE_MARK_MS = 50

/** The crash points of a batch: around its write, and around the write's completion. */
export const BATCH_POINTS: SeamPoints<DiskFile> = {
  write: () => ({
    before: 'wal.batch.before-write',
    after: 'wal.batch.under-way',
    callback: (error) =>
      error === null ? { before: 'wal.batch.durable', after: 'wal.batch.acknowledged' } : undefined,
  }),
}

/**
 * A durable log of records with one writer and group commit. It stops at the first failure. format.ts describes the
 * bytes and the recovery rule.
 *
 * Invariants:
 * 1. At most one write is in progress, so a batch's mark is right when it says that all bytes before it are on disk.
 * 2. `onDurable` callbacks run in the order of `append`, each after the write that contains its last record.
 * 3. After the first failure no `onDurable` runs.
 *
 * @example
 * const wal = await Wal.open({ disk: nodeDisk, directory, identity, onRecord: replay, onFailure: stopProcess })
 * wal.append([{ type: 1, payload: Buffer.from('decided') }], () => answerTheClient())
 */
export class Wal {
  /** Random id (16 bytes in hex), generated when the directory was first used. */
  readonly storeId: string

  readonly #store: LogDirectory
  readonly #segments: Segment[]
  readonly #reader: RangeReader
  readonly #spares: SpareSegments
  readonly #removal: SegmentRemoval
  readonly #clock: Clock
  readonly #defer: (task: () => void) => void
  readonly #onFailure: (error: WalFailedError) => void
  readonly #release: () => Promise<void>
  readonly #segmentBytesMax: number

  /** The batches that wait for the current write. */
  readonly #queue: BatchQueue
  #writing: Batch | undefined
  /** The position directly after the last durable batch. */
  #durableEnd: number
  /** Number of the segment that holds the last durable batch. */
  #activeNumber: number
  /** Whether the last durable batch contains records that no later mark proves. */
  #unproven = false
  #scheduled = false
  #state: 'running' | 'closing' | 'closed' | 'failed' = 'running'
  #failure: WalFailedError | undefined
  #markTimer: Timer | undefined
  /** When the last write was durable. */
  #writtenMs = 0
  #closing: Promise<void> | undefined
  /** Called when the current write has ended; `close` waits for it. */
  #onIdle: (() => void) | undefined

  private constructor(options: WalOptions, opened: OpenedLog, release: DirectoryLock) {
    this.#store = opened.store
    this.storeId = opened.store.storeId
    this.#segments = opened.segments
    this.#reader = new RangeReader(opened.store, opened.segments)
    this.#clock = options.clock ?? systemClock
    this.#defer = options.defer ?? setImmediate
    this.#onFailure = options.onFailure
    this.#release = release
    this.#segmentBytesMax = segmentBytesOf(options)
    const active = opened.segments[opened.active]!
    this.#durableEnd = active.base + active.dataEnd
    this.#spares = new SpareSegments({
      store: opened.store,
      clock: this.#clock,
      segmentBytesMax: this.#segmentBytesMax,
      segments: opened.segments,
      onReady: () => this.#write(),
      onError: (error) => this.#fail('the next segment could not be made', error),
      onExhausted: (error) => this.#fail('the disk is full and the reserve is used up', error),
    })
    this.#queue = new BatchQueue({
      begin: { segment: active.number, base: active.base, size: active.size, offset: active.dataEnd },
      salt: opened.store.salt,
      clock: this.#clock,
      segmentBytesMax: this.#segmentBytesMax,
      segments: opened.segments,
      onRollOver: (segment) => this.#spares.want(segment),
    })
    this.#removal = new SegmentRemoval({
      store: opened.store,
      segments: opened.segments,
      reader: this.#reader,
      activeNumber: () => this.#activeNumber,
      recordBegin: (begin) => this.#appendOwn(BEGIN_TYPE, encodeBegin(begin)),
      stopped: () => this.#state !== 'running',
      onError: (what, error) => this.#fail(what, error),
    })
    this.#activeNumber = active.number
    this.#spares.want(active.number)
    // An idle log must fail too: its owner would otherwise keep answering from an outdated state.
    void release.lease?.lost.then((error) => {
      if (this.#state === 'running') this.#fail('the directory lock was lost', error)
    })
  }

  /**
   * Opens the log: takes the lock, reads and checks every record, repairs a torn end, and starts the background work.
   *
   * @throws WalLockedError, WalIdentityError, WalNotEmptyError, WalVersionError, WalDamagedError, WalFailedError
   */
  static async open(options: WalOptions): Promise<Wal> {
    const size = segmentBytesOf(options)
    const { disk, directory } = options
    let release: DirectoryLock | undefined
    try {
      await disk.makeDirectory(directory)
      release = await disk.lock(directory)
      const storeId = () => newStoreId(options)
      const fenced = release.lease === undefined ? disk : fencedDisk(disk, release.lease)
      const opened = await openLogDirectory(fenced, directory, options.identity, size, storeId, options.onRecord)
      return new Wal(options, opened, release)
    } catch (error) {
      await release?.().catch(() => undefined)
      if (error instanceof ConcordatError || toError(error).name === 'InvariantError') throw error
      throw new WalFailedError(`${directory} could not be opened: ${toError(error).message}`, { cause: error })
    }
  }

  /** The size of the log's files, including spares. */
  get bytesOnDisk(): number {
    const last = this.#segments.at(-1)!
    return last.base + last.size - this.begin
  }

  /** The position at which the oldest remaining segment begins; 0 until one was removed. */
  get begin(): Position {
    return this.#segments[0]!.base as Position
  }

  /**
   * Whether there was no space to create the next segments. Meanwhile the reserve (the rest of the current segment and
   * one more) still takes records: refuse new work then, but not decisions.
   */
  get spaceLow(): boolean {
    return this.#spares.low
  }

  /**
   * The bytes of batches that are not on disk yet. They are held in memory, and `append` never refuses because of them.
   * An owner that can append faster than the disk writes must check this and slow down its own sources above a limit of
   * its choice.
   */
  get pendingBytes(): number {
    return this.#queue.bytes + (this.#writing?.length ?? 0)
  }

  /**
   * How long the oldest append has been waiting to be on disk, in milliseconds; 0 when none is waiting. It grows while
   * a write hangs, so a slow disk is noticed before it answers.
   */
  get oldestWriteAgeMs(): number {
    const oldest = this.#writing ?? this.#queue.first
    return oldest === undefined ? 0 : Math.max(0, this.#clock.monotonicMs() - oldest.sinceMs)
  }

  /**
   * Whether the owner may append this number of bytes. When there is no space for another segment, half a segment must
   * be left before them, and a quarter after them. The remainder is reserved for small, urgent records: when nothing is
   * left, the log fails.
   */
  hasRoomFor(bytes: number): boolean {
    if (!this.#spares.low) return true
    const last = this.#segments.at(-1)!
    const left = last.base + last.size - this.#endOfPending()
    return left >= this.#segmentBytesMax / 2 && left - bytes >= this.#segmentBytesMax / 4
  }

  /**
   * Appends records. They are written together with all others that are appended in this turn, or while the previous
   * write is in progress.
   *
   * @param onDurable called when all of them are on disk; never after a failure
   * @param onFailed called instead if the log fails first
   * @returns each record's position, for `readRange`
   * @throws WalRecordTooLargeError when a record fits in no segment (then none was appended), WalClosedError,
   * WalFailedError
   */
  append(
    records: readonly WalRecord[],
    onDurable: () => void,
    onFailed?: (error: WalFailedError) => void,
  ): readonly Position[] {
    this.#checkRunning()
    for (const record of records) this.#check(record)
    const positions = records.map(({ type, payload }) => this.#queue.add(type, payload) as Position)
    // An append without records is durable when everything before it is, so it joins the open batch.
    this.#queue.open.waiters.push({ onDurable, onFailed })
    this.#schedule()
    return positions
  }

  /**
   * Reads durable records in order, beginning with the one at `from`, until `visit` returns false, their payloads reach
   * `bytesMax`, or the log ends. Waits until the first one is durable, and always visits it. Appends continue
   * meanwhile.
   *
   * @throws WalDamagedError when a record is unreadable; WalRemovedError, WalClosedError, WalFailedError
   */
  async readRange(from: Position, bytesMax: number, visit: (record: StoredRecord) => boolean): Promise<void> {
    await this.#durable(from)
    try {
      await this.#reader.readRange(from, Math.max(1, bytesMax), visit)
    } catch (error) {
      if (error instanceof ConcordatError) throw error
      throw new WalFailedError(`a read failed: ${toError(error).message}`, { cause: error })
    }
  }

  /**
   * Durably removes the segments that end before `position`, oldest first, but never the one being written. Resolves
   * when they are gone. Before this call, the owner must append again whatever it still needs from them, and `position`
   * must not be after those new records: nothing is removed until all records before `position` are on disk, and damage
   * to them is never mistaken for a torn write.
   *
   * Reads that began earlier finish first; later reads of removed records throw WalRemovedError.
   *
   * @throws WalClosedError, WalFailedError also when a file cannot be removed
   */
  async removeBefore(position: Position): Promise<void> {
    this.#checkRunning()
    assert(position <= this.#endOfPending(), 'a position comes from append or replay')
    if (position > this.begin) await this.#durable(position - 1)
    await this.#removal.before(position)
    this.#spares.retryNow()
    this.#checkRunning()
  }

  /** Appends an internal record of the log; resolves when it is on disk. */
  #appendOwn(type: number, payload: Buffer): Promise<void> {
    this.#checkRunning()
    const position = this.#queue.add(type, payload)
    this.#schedule()
    return this.#durable(position)
  }

  /** Writes all appended records, marks a clean end, and releases the directory. Nothing can be appended afterwards. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    if (this.#state === 'running') {
      this.#state = 'closing'
      await this.#drain().catch(() => undefined)
    }
    if (this.#markTimer !== undefined) this.#clock.cancel(this.#markTimer)
    await this.#spares.close()
    await this.#removal.close()
    // After a failure a write may still be in progress. Closing its file descriptor now would let the operating system
    // reuse the number, and the bytes could end up in another file, even one of the application.
    if (this.#writing !== undefined) await new Promise<void>((resolve) => (this.#onIdle = resolve))
    for (const segment of this.#segments) await this.#closeFile(segment)
    await this.#release()
    this.#state = 'closed'
  }

  async #drain(): Promise<void> {
    this.#write()
    while (this.#hasWork()) await this.#durable(this.#endOfPending() - 1)
    this.#writeMark()
    if (this.#hasWork()) await this.#durable(this.#endOfPending() - 1)
  }

  #hasWork(): boolean {
    return this.#writing !== undefined || this.#queue.first !== undefined
  }

  #endOfPending(): number {
    const last = this.#queue.last ?? this.#writing
    return last === undefined ? this.#durableEnd : last.start.base + last.end
  }

  #checkRunning(): void {
    if (this.#failure !== undefined) throw this.#failure
    if (this.#state !== 'running') throw new WalClosedError()
  }

  #check({ type, payload }: WalRecord): void {
    assert(type >= 1 && type < MARK_TYPE, 'a record type is 1 to 239')
    const sizeMax = this.#segmentBytesMax - DATA_OFFSET - EMPTY_BATCH_BYTES - RECORD_HEAD_BYTES
    if (payload.length > sizeMax) throw new WalRecordTooLargeError(payload.length, sizeMax)
  }

  #schedule(): void {
    if (this.#scheduled || this.#writing !== undefined) return
    this.#scheduled = true
    this.#defer(() => {
      this.#scheduled = false
      this.#write()
    })
  }

  /** Starts the next write, unless one is in progress, no batch is waiting, or its segment is not ready. */
  #write(): void {
    if (this.#writing !== undefined || this.#failure !== undefined || this.#state === 'closed') return
    const batch = this.#queue.seal()
    if (batch === undefined) return
    const segment = segmentOf(this.#segments, batch.start.segment)
    if (segment?.file === undefined) {
      this.#spares.need(batch.start.segment)
      return
    }
    this.#queue.shift()
    this.#writing = batch
    const bytes = batch.finish(this.#durableEnd)
    withPoints(segment.file, BATCH_POINTS).write(bytes, batch.start.offset, (error) => {
      assert(this.#writing === batch, 'at most one write is in progress')
      this.#writing = undefined
      if (error === null) this.#written(batch, segment)
      else this.#fail(`a write to ${this.#pathOf(segment)} failed`, error, batch)
      if (this.#writing === undefined) this.#onIdle?.()
    })
  }

  #written(batch: Batch, segment: Segment): void {
    if (this.#failure !== undefined) return
    segment.dataEnd = batch.end
    this.#activeNumber = segment.number
    this.#durableEnd = segment.base + batch.end
    this.#unproven = batch.count > 0
    // The next write starts before the callbacks, so that the disk works while they run, and a callback that throws
    // cannot stop the log.
    this.#write()
    this.#writtenMs = this.#clock.monotonicMs()
    this.#queue.recycle(batch)
    this.#closeOlder(segment.number)
    this.#armMark()
    for (const { onDurable } of batch.waiters) onDurable()
  }

  /** Closes the previous segment: it is full and will not be written again. */
  #closeOlder(number: number): void {
    const before = segmentOf(this.#segments, number - 1)
    if (before?.file === undefined) return
    this.#closeFile(before).catch((error) => this.#fail(`${this.#pathOf(before)} could not be closed`, error))
  }

  async #closeFile(segment: Segment): Promise<void> {
    const file = segment.file
    segment.file = undefined
    await file?.close()
  }

  /** @param afterMs a log that was busy until then has been idle for less than IDLE_MARK_MS */
  #armMark(afterMs = IDLE_MARK_MS): void {
    if (this.#markTimer !== undefined || !this.#unproven || this.#state !== 'running') return
    this.#markTimer = this.#clock.after(afterMs, () => {
      this.#markTimer = undefined
      const leftMs = this.#writtenMs + IDLE_MARK_MS - this.#clock.monotonicMs()
      if (this.#hasWork()) this.#armMark()
      else if (leftMs >= 1) this.#armMark(leftMs)
      else this.#writeMark()
    })
  }

  /** Writes a batch without records; its mark proves the previous batch. */
  #writeMark(): void {
    if (!this.#unproven || this.#failure !== undefined || this.#hasWork()) return
    // If there is no room left for it, the first batch of the next segment will prove this one.
    if (this.#queue.addMark()) this.#write()
  }

  /** Resolves when the log is durable up to and including `position`. */
  #durable(position: number): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    if (this.#state === 'closed') return Promise.reject(new WalClosedError())
    if (position < this.#durableEnd) return Promise.resolve()
    const batch = this.#pending().find(({ start, end }) => position < start.base + end)
    assert(batch !== undefined, 'a position comes from append or replay')
    return new Promise((onDurable, onFailed) => batch.waiters.push({ onDurable, onFailed }))
  }

  /** The batches that are not on disk yet, in order. */
  #pending(writing = this.#writing): readonly Batch[] {
    return writing === undefined ? this.#queue.batches : [writing, ...this.#queue.batches]
  }

  /** @param failed the batch whose write has just failed */
  #fail(what: string, cause: unknown, failed?: Batch): void {
    if (this.#failure !== undefined) return
    const failure = new WalFailedError(`${what}: ${toError(cause).message}`, { cause })
    this.#failure = failure
    if (this.#state === 'running') this.#state = 'failed'
    for (const { waiters } of this.#pending(failed)) for (const { onFailed } of waiters) onFailed?.(failure)
    this.#onFailure(failure)
  }

  #pathOf(segment: Segment): string {
    return segmentPath(this.#store.directory, segment.number)
  }
}
