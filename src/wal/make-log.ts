import { assert } from '../base/index.ts'
import { Batch } from './batch.ts'
import { BEGIN_TYPE, DATA_OFFSET, EMPTY_BATCH_BYTES, encodeBegin, MARK_TYPE } from './format.ts'
import type { LogDirectory } from './segment.ts'
import { logDirectory, makeSegment } from './segment.ts'
import { newStoreId, segmentBytesOf, type WalOptions, type WalRecord } from './wal-options.ts'

/** The options of `makeLog`, with the same values as for Wal.open. */
export interface MakeLogOptions
  extends Pick<WalOptions, 'disk' | 'directory' | 'identity' | 'segmentBytesMax' | 'random'> {
  readonly firstRecords: readonly WalRecord[]
}

/**
 * Creates a log that begins with `firstRecords`, in a directory that has none. A crash leaves either this complete log
 * or none. The caller holds the directory's lock and has checked that the directory may be used.
 */
export async function makeLog(options: MakeLogOptions): Promise<void> {
  const store = logDirectory(options, newStoreId(options))
  const segment = { number: 1, base: 0, size: segmentBytesOf(options) }
  await makeSegment(store, segment, firstContent(store, segment, options.firstRecords))
}

/**
 * The first content of a log: a record which says that the log begins here, the given records, and a mark that proves
 * them.
 */
export function firstContent(
  store: LogDirectory,
  segment: { readonly number: number; readonly base: number; readonly size: number },
  records: readonly WalRecord[],
): Buffer {
  const start = { segment: segment.number, base: segment.base, size: segment.size, offset: DATA_OFFSET }
  const batch = new Batch(start, 0, store.salt, Buffer.allocUnsafeSlow(1024))
  batch.add(BEGIN_TYPE, encodeBegin(segment.base))
  for (const { type, payload } of records) {
    assert(type >= 1 && type < MARK_TYPE, 'a record type is 1 to 239')
    batch.add(type, payload)
  }
  assert(batch.end + EMPTY_BATCH_BYTES <= segment.size, 'the first records fit into one segment')
  const proof = new Batch({ ...start, offset: batch.end }, 0, store.salt, Buffer.allocUnsafeSlow(EMPTY_BATCH_BYTES))
  return Buffer.concat([batch.finish(segment.base + DATA_OFFSET), proof.finish(segment.base + batch.end)])
}
