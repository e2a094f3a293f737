import type { Disk } from './disk.ts'
import { withFile } from './disk.ts'
import {
  DATA_OFFSET,
  decodeMark,
  findMark,
  MARK_BYTES,
  MARK_TYPE,
  type Position,
  RECORD_HEAD_BYTES,
  recordSize,
  type SegmentHeader,
  storeSalt,
} from './format.ts'
import { readAnyHeader } from './segment.ts'
import type { StoredRecord } from './segment-scanner.ts'
import { segmentPaths } from './set-aside.ts'

/**
 * Emits, in order, every valid record of a damaged log, including those after the damage, and changes nothing. A
 * record's checksum depends on its store and its position, so each of these records was once written there. But others
 * are missing, and the last ones may never have been acknowledged. So they are only hints; a node must not continue
 * from them.
 *
 * Memory is limited to one segment. Files with a damaged header are skipped.
 */
export async function salvageLog(
  disk: Disk,
  directory: string,
  onRecord: (record: StoredRecord) => void,
): Promise<void> {
  const paths = await segmentPaths(disk, directory)
  // Names sort in the order of their numbers.
  for (const name of [...paths.keys()].sort()) {
    const path = paths.get(name)!
    const decoded = await readAnyHeader(disk, path)
    if (decoded.kind !== 'header') continue
    await withFile(disk, path, async (file) => {
      const bytes = Buffer.allocUnsafeSlow(Math.min(decoded.header.size, await file.size()))
      salvageSegment(bytes.subarray(0, await file.read(bytes, 0)), decoded.header, onRecord)
    })
  }
}

function salvageSegment(
  bytes: Buffer,
  { base, storeId }: SegmentHeader,
  onRecord: (record: StoredRecord) => void,
): void {
  const salt = storeSalt(storeId)
  for (let at = findMark(bytes, DATA_OFFSET, base, salt); at >= 0; at = findMark(bytes, at, base, salt)) {
    const mark = decodeMark(bytes, at, base + at, salt)!
    const end = Math.min(bytes.length, at + MARK_BYTES + mark.bytes)
    at += MARK_BYTES
    while (at + RECORD_HEAD_BYTES <= end) {
      // The length of a bad record may still be right. Whatever is found at its end is checked too.
      const next = at + RECORD_HEAD_BYTES + bytes.readUInt32BE(at)
      if (next > end) break
      const type = bytes[at + 4]!
      if (recordSize(bytes, at, end, base + at, salt) > 0 && type < MARK_TYPE)
        onRecord({ type, payload: bytes.subarray(at + RECORD_HEAD_BYTES, next), position: (base + at) as Position })
      at = next
    }
  }
}
