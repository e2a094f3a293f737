import { assert } from '../base/index.ts'
import { withFile } from './disk.ts'
import { type DamageLocation, WalDamagedError } from './errors.ts'
import {
  BEGIN_TYPE,
  DATA_OFFSET,
  decodeBegin,
  decodeMark,
  EMPTY_BATCH_BYTES,
  findMark,
  isEnd,
  MARK_BYTES,
  MARK_TYPE,
  type Mark,
  type Position,
  RECORD_HEAD_BYTES,
  recordSize,
  SEGMENT_HEADER_BYTES,
} from './format.ts'
import { type LogDirectory, type Segment, segmentName, segmentPath } from './segment.ts'

export interface StoredRecord {
  readonly type: number
  /** A view of the read buffer: copy it to retain it; otherwise the whole buffer stays in memory. */
  readonly payload: Buffer
  readonly position: Position
}

/** The result of verifying one segment's batches. */
export interface Scan {
  readonly segment: Segment
  /** The offset directly after the last complete batch. */
  readonly end: number
  /** The offset of the first bad mark or record: `end`, or an offset inside the batch that begins there. */
  readonly bad: number
  readonly batches: number
  /** The offset and the number of records of the last complete batch. No later mark in this segment proves it. */
  readonly lastAt: number
  readonly lastCount: number
  /** Only zeros from `end` on. */
  readonly blank: boolean
  readonly bytes: Buffer
}

/**
 * Reads the segments once, in order, emits their records, and determines whether the end is
 * torn or damaged. The first position that does not hold a complete batch is one of these:
 *
 * | found | meaning |
 * |---|---|
 * | only zeros, and no later batch | the end of the log |
 * | a bad last batch with a sector of zeros at or after the bad bytes, and before any valid record | torn: disks write sectors in any order |
 * | a bad last batch that has only zeros from some point on | torn |
 * | a bad last batch whose mark or end shows that it has no records | truncated too, because nothing is lost |
 * | any other bad last batch | damage |
 * | anything bad before a valid batch, in the same or a later segment | damage: the later mark proves that it was on disk |
 * | a segment whose first mark covers more than the earlier segments contain | damage |
 *
 * An append of many records can span several batches, so a crash can leave only its first part. It was not reported as durable.
 */
export class SegmentScanner {
  readonly #store: LogDirectory
  readonly #onRecord: (record: StoredRecord) => void
  /** The last segment with a complete batch, or the first segment while there is none. */
  #last: Scan | undefined
  /** Position up to which every batch was verified. */
  #verifiedEnd = 0
  /** The damage to the spares after `#last`, unless a torn write explains it. */
  #spareDamage: WalDamagedError | undefined
  allSparesBlank = true
  /** The beginning of the log according to the newest record about it. */
  begin = 0

  constructor(store: LogDirectory, onRecord: (record: StoredRecord) => void) {
    this.#store = store
    this.#onRecord = onRecord
  }

  async next(segment: Segment): Promise<void> {
    if (this.#last === undefined) this.#verifiedEnd = segment.base + DATA_OFFSET
    const bytes = await this.#load(segment)
    const scan = this.#scan(segment, bytes)
    const after = findMark(bytes, scan.end + 1, segment.base, this.#store.salt)
    if (after >= 0) {
      throw this.#damage(segment, scan.bad, `bad bytes, followed by a valid batch at byte ${after}`, 'beforeLastMark')
    }
    segment.dataEnd = scan.end
    if (this.#last === undefined || scan.batches > 0) {
      this.#last = scan
      this.#spareDamage = undefined
      this.allSparesBlank = true
    } else {
      // The last batch may be the first of this segment, and its mark may be the bad part.
      this.#spareDamage ??= this.#damageAtEnd(scan)
      this.allSparesBlank &&= scan.blank
    }
  }

  /**
   * The scan with the end of the log. @throws WalDamagedError when no torn write can explain the bad bytes at the end
   */
  finish(): Scan {
    assert(this.#last !== undefined, 'a log has at least one segment')
    const damage = this.#damageAtEnd(this.#last) ?? this.#spareDamage
    if (damage !== undefined) throw damage
    return this.#last
  }

  #damageAtEnd({ segment, bytes, end, bad, blank }: Scan): WalDamagedError | undefined {
    if (blank) return undefined
    const { salt } = this.#store
    const found = findRecord(bytes, bad, segment.base, salt)
    if (found !== 'tooMuchWork' && found >= 0) {
      if (hasLostSector(bytes, end, bad, found)) return undefined
      return this.#damage(segment, bad, `bad bytes, followed by a valid record at byte ${found}`, 'behindLastMark')
    }
    const mark = decodeMark(bytes, end, segment.base + end, salt)
    if (this.#isWithoutRecords(segment, bytes, end, mark)) return undefined
    const batchEnd = end + MARK_BYTES + (mark?.bytes ?? 0)
    // A torn write puts any sectors on disk, or only a beginning; the rest still contains the zeros from before. The
    // last byte of a complete batch is not zero (since 1.1), so damage inside a completely written batch never looks
    // like a beginning.
    if (hasLostSector(bytes, end, bad, batchEnd) || lengthUpToZeros(bytes) < batchEnd) return undefined
    const what = 'bad bytes where a torn write would have left zeros'
    return this.#damage(segment, bad, what, 'behindLastMark')
  }

  /** True when the last batch consists only of a mark and an end: then damage to it loses nothing. */
  #isWithoutRecords(segment: Segment, bytes: Buffer, at: number, mark: Mark | undefined): boolean {
    if (lengthUpToZeros(bytes) > at + EMPTY_BATCH_BYTES) return false
    return mark?.count === 0 || isEnd(bytes, at + MARK_BYTES, segment.base, this.#store.salt)
  }

  #load(segment: Segment): Promise<Buffer> {
    const path = segmentPath(this.#store.directory, segment.number)
    return withFile(this.#store.disk, path, async (file) => {
      const bytes = Buffer.allocUnsafeSlow(segment.size)
      const read = await file.read(bytes, 0)
      if (read !== segment.size) throw new WalDamagedError(path, read, 'the file ends before its size')
      return bytes
    })
  }

  /**
   * Nothing is ever written between the header and the first batch. Bytes found there come from a misdirected write,
   * and are missing where they belong.
   */
  #checkGap(segment: Segment, bytes: Buffer): void {
    if (isBlank(bytes, SEGMENT_HEADER_BYTES, DATA_OFFSET)) return
    const at = bytes.findIndex((byte, offset) => offset >= SEGMENT_HEADER_BYTES && byte !== 0)
    throw this.#damage(segment, at, 'bytes where nothing is ever written, so a write went astray')
  }

  #scan(segment: Segment, bytes: Buffer): Scan {
    this.#checkGap(segment, bytes)
    let at = DATA_OFFSET
    let bad = at
    let batches = 0
    let lastAt = at
    let lastCount = 0
    for (;;) {
      const mark = decodeMark(bytes, at, segment.base + at, this.#store.salt)
      bad = at
      if (mark === undefined) break
      this.#checkMark(segment, at, mark, batches === 0)
      const from = at + MARK_BYTES
      bad = this.#firstBad(segment, bytes, from, from + mark.bytes)
      if (bad >= 0) break
      this.#emitRecords(segment, bytes, from, from + mark.bytes)
      batches++
      lastAt = at
      lastCount = mark.count
      at = from + mark.bytes
      this.#verifiedEnd = segment.base + at
    }
    return { segment, end: at, bad, batches, lastAt, lastCount, blank: isBlank(bytes, at), bytes }
  }

  #checkMark(segment: Segment, at: number, mark: Mark, first: boolean): void {
    if (first) this.#checkFirst(segment, at, mark.syncedUpTo)
    if (mark.syncedUpTo > segment.base + at)
      throw this.#damage(segment, at, 'a mark names a position after itself as synced')
    if (at + MARK_BYTES + mark.bytes > segment.size)
      throw this.#damage(segment, at, 'a batch is larger than its segment')
  }

  /** The first mark of a segment proves how far the previous segments must reach. */
  #checkFirst(segment: Segment, at: number, syncedUpTo: number): void {
    const before = this.#last
    if (before === undefined) return
    if (syncedUpTo > this.#verifiedEnd) {
      throw this.#damage(
        before.segment,
        before.bad,
        `synced bytes are bad up to position ${syncedUpTo}`,
        'beforeLastMark',
      )
    }
    if (!before.blank || !this.allSparesBlank) {
      throw this.#damage(
        before.segment,
        before.bad,
        `bad bytes, but ${segmentName(segment.number)} continues at byte ${at}`,
        'beforeLastMark',
      )
    }
  }

  /**
   * The offset of the first bad record of a batch, or -1. An incomplete batch was either never acknowledged, or is
   * damaged.
   */
  #firstBad(segment: Segment, bytes: Buffer, from: number, end: number): number {
    for (let at = from; at < end;) {
      const size = recordSize(bytes, at, end, segment.base + at, this.#store.salt)
      if (size === 0) return at
      at += size
    }
    return -1
  }

  #emitRecords(segment: Segment, bytes: Buffer, from: number, end: number): void {
    for (let at = from; at < end;) {
      const next = at + RECORD_HEAD_BYTES + bytes.readUInt32BE(at)
      const type = bytes[at + 4]!
      if (type === BEGIN_TYPE) this.#takeBegin(segment, at, decodeBegin(bytes, at, next))
      // A newer minor version may have its own internal records; this version can ignore them.
      if (type < MARK_TYPE) {
        const payload = bytes.subarray(at + RECORD_HEAD_BYTES, next)
        this.#onRecord({ type, payload, position: (segment.base + at) as Position })
      }
      at = next
    }
  }

  #takeBegin(segment: Segment, at: number, begin: number | undefined): void {
    if (begin === undefined || begin > segment.base + at) {
      throw this.#damage(segment, at, 'a record names an impossible beginning of the log')
    }
    this.begin = begin
  }

  #damage(segment: Segment, offset: number, what: string, location?: DamageLocation): WalDamagedError {
    return new WalDamagedError(segmentPath(this.#store.directory, segment.number), offset, what, location)
  }
}

const ZEROS = Buffer.alloc(64 * 1024)

function isBlank(bytes: Buffer, from: number, to = bytes.length): boolean {
  for (let at = from; at < to; at += ZEROS.length) {
    const end = Math.min(at + ZEROS.length, to)
    if (bytes.compare(ZEROS, 0, end - at, at, end) !== 0) return false
  }
  return true
}

const SECTOR_BYTES = 512
/**
 * A mark's length field begins with three zeros. When a mark begins at the end of a sector, these zeros alone do not
 * prove a lost sector.
 */
const MARK_LEADING_ZEROS = 3

/**
 * A disk writes the sectors of one write in any order, so a torn batch may have its end but lack its middle. The part
 * of the batch in a lost sector still consists entirely of the zeros from before; a few zeros at the end of a sector
 * may simply be the beginning of a record. A bad batch without such a hole, and with its end in place, is damage.
 * (etcd's wal/decoder.go recognizes a torn entry in the same way.)
 *
 * @param begin the offset of the batch
 * @param from the offset of its first bad record; earlier sectors are complete
 */
function hasLostSector(bytes: Buffer, begin: number, from: number, to: number): boolean {
  const sector = from - (from % SECTOR_BYTES)
  for (let at = Math.max(begin, sector); at < to;) {
    const end = Math.min((Math.floor(at / SECTOR_BYTES) + 1) * SECTOR_BYTES, bytes.length)
    if (end - at > MARK_LEADING_ZEROS && isBlank(bytes, at, end)) return true
    at = end
  }
  return false
}

// The search tries every offset, and garbage can contain any length. About ten kilobytes of random payload already
// cause this much work.
const SEARCH_BYTES_MAX = 64 * 1024 * 1024

/** The offset of a valid record of the caller after the bad byte at `from`, or -1. */
function findRecord(bytes: Buffer, from: number, base: number, salt: number): number | 'tooMuchWork' {
  const end = lengthUpToZeros(bytes)
  let work = 0
  for (let at = from + 1; at + RECORD_HEAD_BYTES <= end; at++) {
    const type = bytes[at + 4]!
    const length = bytes.readUInt32BE(at)
    if (type === 0 || type >= MARK_TYPE || length > bytes.length - at - RECORD_HEAD_BYTES) continue
    work += length
    if (work > SEARCH_BYTES_MAX) return 'tooMuchWork'
    if (recordSize(bytes, at, bytes.length, base + at, salt) > 0) return at
  }
  return -1
}

/** The length without trailing zeros. */
function lengthUpToZeros(bytes: Buffer): number {
  let end = bytes.length
  while (end > 0 && bytes[end - 1] === 0) end--
  return end
}
