import { assert } from '../base/index.ts'
import { isOutOfSpace, withFile, writeAll } from './disk.ts'
import { WalDamagedError } from './errors.ts'
import { DATA_OFFSET, EMPTY_BATCH_BYTES, encodeFrameOfBatch, type SegmentHeader } from './format.ts'
import {
  type LogDirectory,
  makeSegment,
  readHeader,
  removeUnfinished,
  type Segment,
  segmentName,
  segmentPath,
} from './segment.ts'
import { type Scan, SegmentScanner, type StoredRecord } from './segment-scanner.ts'

/** The log after recovery has repaired a torn end. */
export interface Recovered {
  /** All segments in order. Those after `active` are empty spares. */
  readonly segments: Segment[]
  /** The index in `segments` of the one to append to. */
  readonly active: number
}

/**
 * Reads the whole log in order, distinguishes a torn end from damage, and makes the unproven end durable before it
 * counts. Memory is limited to two segments: the current one, and the last one with a batch.
 *
 * Invariants that every complete batch is checked against:
 * 1. Its mark never names a position beyond the batch's own beginning.
 * 2. Its mark never names a position beyond the verified part of the log: otherwise synced bytes are missing.
 * 3. Between it and the previous batch there are only zeros, and only at a segment's end.
 *
 * The first segment need not be number 1, because the log's owner removes older ones when it no longer needs them.
 * Recovery then takes the beginning of the log from that segment's header, and requires a later record which says that
 * everything before it was to be removed.
 *
 * @throws WalDamagedError
 */
export async function recover(
  store: LogDirectory,
  numbers: readonly number[],
  segmentBytesMax: number,
  onRecord: (record: StoredRecord) => void,
): Promise<Recovered> {
  const { segments, scanner, last } = await readLog(store, numbers, onRecord)
  const active = segments.indexOf(last.segment)
  // This precedes the repair of the torn end, so that a crash here changes nothing about the end.
  await dropUnusableSpares(store, segments, active, segmentBytesMax, scanner.allSparesBlank)
  await repairEnd(store, segments, last)
  return { segments, active }
}

/**
 * Reads and checks a whole log without changing it.
 *
 * @throws WalDamagedError after the records before the damage were passed to `onRecord`
 */
export async function readLog(
  store: LogDirectory,
  numbers: readonly number[],
  onRecord: (record: StoredRecord) => void,
) {
  const segments = await readHeaders(store, numbers)
  const scanner = new SegmentScanner(store, onRecord)
  for (const segment of segments) await scanner.next(segment)
  checkBegin(store, segments[0]!, scanner.begin)
  return { segments, scanner, last: scanner.finish() }
}

async function readHeaders(store: LogDirectory, numbers: readonly number[]): Promise<Segment[]> {
  const segments: Segment[] = []
  for (const number of numbers) {
    const before = segments.at(-1)
    if (before !== undefined && number !== before.number + 1) {
      const missing = segmentPath(store.directory, before.number + 1)
      throw new WalDamagedError(missing, 0, `the file is missing, but ${segmentName(number)} is there`)
    }
    const path = segmentPath(store.directory, number)
    const header = await readHeader(store.disk, store.directory, number, store.identity)
    if (header.storeId !== store.storeId) {
      throw new WalDamagedError(path, 0, `the file belongs to another store (${header.storeId})`)
    }
    const base = baseAfter(before, header)
    if (header.base !== base) {
      throw new WalDamagedError(path, 0, `the segment begins at position ${header.base}, not ${base}`)
    }
    segments.push({ number, base, size: header.size, dataEnd: DATA_OFFSET, file: undefined })
  }
  return segments
}

/**
 * The position at which a segment must begin. The segments before the first one were removed, so only its own header
 * knows their total size.
 */
function baseAfter(before: Segment | undefined, { number, base }: SegmentHeader): number {
  if (before !== undefined) return before.base + before.size
  return number === 1 ? 0 : base
}

/** A missing file was either removed by the log itself or lost. Only a record in the log can prove the former. */
function checkBegin(store: LogDirectory, first: Segment, begin: number): void {
  if (first.number === 1 || first.base <= begin) return
  const missing = segmentPath(store.directory, first.number - 1)
  throw new WalDamagedError(
    missing,
    0,
    `the file is missing, and nothing in ${segmentName(first.number)} or behind it says that it was removed`,
  )
}

/**
 * Removes all spares if one of them contains the remains of a torn write, or differs in size from new segments. They
 * are recreated later.
 */
async function dropUnusableSpares(
  store: LogDirectory,
  segments: Segment[],
  active: number,
  segmentBytesMax: number,
  allBlank: boolean,
): Promise<void> {
  const spares = segments.slice(active + 1)
  if (allBlank && spares.every((spare) => spare.size === segmentBytesMax)) return
  while (segments.length > active + 1) await removeLast(store, segments)
}

/**
 * Makes the end of the log safe to append to.
 *
 * Nothing proves that the last batch is on disk. After a failed write it may exist only in the page cache, which
 * returns the right bytes until the power fails (fsyncgate). And bytes that a torn write left after the end could
 * become valid data once new batches reach them. So recovery copies the segment to a new file, without the torn tail
 * and with a mark that proves its end. When the copy is synced, it replaces the old file.
 *
 * A last batch that consists only of a mark contains nothing that could be lost, so it is only written again in place.
 * A clean close leaves such a batch, so a clean restart copies nothing. The next batch is appended after it, never over
 * it: a write that is torn over old bytes leaves no sector of zeros, and would look like damage.
 */
async function repairEnd(store: LogDirectory, segments: Segment[], scan: Scan): Promise<void> {
  const { segment, bytes, end } = scan
  if (scan.blank && scan.batches === 0) return
  if (scan.blank && scan.lastCount === 0) {
    await writeAgain(store, segment, bytes.subarray(scan.lastAt, end), scan.lastAt)
    return
  }
  const marked = end + EMPTY_BATCH_BYTES <= segment.size
  const content = Buffer.alloc(end - DATA_OFFSET + (marked ? EMPTY_BATCH_BYTES : 0))
  bytes.copy(content, 0, DATA_OFFSET, end)
  if (marked) {
    const position = segment.base + end
    const frame = { syncedUpTo: position, length: EMPTY_BATCH_BYTES, count: 0 }
    encodeFrameOfBatch(content, end - DATA_OFFSET, position, store.salt, frame)
  }
  await replaceSegment(store, segments, segment, content)
  segment.dataEnd = DATA_OFFSET + content.length
}

/**
 * Rewrites bytes that already read back correctly, so that they are not only in the page cache. A crash in the
 * middle does no harm.
 */
function writeAgain({ disk, directory }: LogDirectory, segment: Segment, bytes: Buffer, offset: number): Promise<void> {
  const path = segmentPath(directory, segment.number)
  return withFile(disk, path, (file) => writeAll(file, bytes, offset), { durable: true })
}

/** On a full disk the copy takes the space of the last spare, because a full disk must not prevent a restart. */
async function replaceSegment(
  store: LogDirectory,
  segments: Segment[],
  segment: Segment,
  content: Buffer,
): Promise<void> {
  for (;;) {
    try {
      await makeSegment(store, segment, content)
      return
    } catch (error) {
      const spare = segments.at(-1)
      if (!isOutOfSpace(error) || spare === undefined || spare === segment) throw error
      await removeUnfinished(store.disk, store.directory)
      await removeLast(store, segments)
    }
  }
}

/** Durably removes the last segment, an empty one, so that a crash never leaves a gap in the numbers. */
async function removeLast(store: LogDirectory, segments: Segment[]): Promise<void> {
  const spare = segments.pop()
  assert(spare !== undefined && spare.dataEnd === DATA_OFFSET, 'only empty segments are removed')
  await store.disk.remove(segmentPath(store.directory, spare.number))
  await store.disk.syncDirectory(store.directory)
}
