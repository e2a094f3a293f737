import { logDirectory, makeSegment } from './segment.ts'
import { firstContent } from './set-aside.ts'
import { newStoreId, segmentBytesOf, type WalOptions, type WalRecord } from './wal-options.ts'

/** The options of `makeLog`, with the same values as for Wal.open. */
export interface MakeLogOptions
  extends Pick<WalOptions, 'disk' | 'directory' | 'identity' | 'segmentBytesMax' | 'random'> {
  readonly firstRecords: readonly WalRecord[]
}

/**
 * Makes a log that begins with `firstRecords`, in a directory that has none. A crash leaves either this complete log or
 * none. The caller holds the directory's lock and has checked that the directory may be used.
 */
export async function makeLog(options: MakeLogOptions): Promise<void> {
  const store = logDirectory(options, newStoreId(options))
  const segment = { number: 1, base: 0, size: segmentBytesOf(options) }
  await makeSegment(store, segment, firstContent(store, segment, options.firstRecords))
}
