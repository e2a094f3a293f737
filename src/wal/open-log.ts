import type { Disk } from './disk.ts'
import { RecoveryUnfinishedError, WalDamagedError, WalNotEmptyError } from './errors.ts'
import { DATA_OFFSET } from './format.ts'
import { isLockFile } from './lock/directory-lock.ts'
import { recover } from './recovery.ts'
import {
  isAside,
  isUnfinished,
  type LogDirectory,
  logDirectory,
  makeSegment,
  readHeader,
  removeUnfinished,
  type Segment,
  segmentNumber,
  segmentPath,
  type WalIdentity,
} from './segment.ts'
import type { StoredRecord } from './segment-scanner.ts'

/**
 * While a directory contains a file of this name, its log does not open. A tool that replaces the log in several steps
 * writes it first, so that a crash never makes an incomplete log look complete.
 */
export const UNFINISHED = 'recovery.unfinished'

/** A log that is ready for appends. */
export interface OpenedLog {
  readonly store: LogDirectory
  readonly segments: Segment[]
  /** The index of the segment to append to. This one and all later ones are open for durable writes. */
  readonly active: number
}

/**
 * Opens the log in a locked directory, or creates one if the directory is empty.
 *
 * The first segment's header is the directory's identity. The file is renamed atomically, so a directory has either
 * both an identity and a log, or neither.
 */
export async function openLogDirectory(
  disk: Disk,
  directory: string,
  identity: WalIdentity,
  segmentBytesMax: number,
  newStoreId: () => string,
  onRecord: (record: StoredRecord) => void,
): Promise<OpenedLog> {
  const names = await disk.list(directory)
  if (names.includes(UNFINISHED)) throw new RecoveryUnfinishedError(directory)
  const aside = names.find(isAside)
  if (aside !== undefined) {
    throw new WalDamagedError(`${directory}/${aside}`, 0, 'a damaged log was being set aside, and it was not finished')
  }
  const numbers = names.flatMap((name) => segmentNumber(name) ?? []).sort((a, b) => a - b)
  const location = { disk, directory, identity }
  const first = numbers[0]
  if (first === undefined) {
    const foreignFile = names.find((name) => !isOurs(name))
    if (foreignFile !== undefined) throw new WalNotEmptyError(directory, foreignFile)
    await removeUnfinished(disk, directory)
    const store = logDirectory(location, newStoreId())
    const segment: Segment = { number: 1, base: 0, size: segmentBytesMax, dataEnd: DATA_OFFSET, file: undefined }
    await makeSegment(store, segment)
    return opened(store, [segment], 0)
  }
  // Identity and version are checked first: the directory of another node is not changed, not even its temporary files.
  const { storeId } = await readHeader(disk, directory, first, identity)
  await removeUnfinished(disk, directory)
  // A rename of the previous run may not be on disk yet.
  await disk.syncDirectory(directory)
  const store = logDirectory(location, storeId)
  const { segments, active } = await recover(store, numbers, segmentBytesMax, onRecord)
  return opened(store, segments, active)
}

/** True for the files of an interrupted first start, and for the directory at the root of every new file system. */
function isOurs(name: string): boolean {
  return isLockFile(name) || isUnfinished(name) || name === 'lost+found'
}

async function opened(store: LogDirectory, segments: Segment[], active: number): Promise<OpenedLog> {
  for (const segment of segments.slice(active)) {
    segment.file = await store.disk.openFile(segmentPath(store.directory, segment.number), { durable: true })
  }
  return { store, segments, active }
}
