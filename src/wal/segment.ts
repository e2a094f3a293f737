import { assert, type ClusterId, type NodeId } from '../base/index.ts'
import { type Disk, type DiskFile, withFile, writeAll } from './disk.ts'
import { WalDamagedError, WalIdentityError, WalVersionError } from './errors.ts'
import {
  DATA_OFFSET,
  type DecodedHeader,
  decodeSegmentHeader,
  encodeSegmentHeader,
  FORMAT_MAJOR,
  FORMAT_MINOR,
  SEGMENT_BYTES_MAX,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  storeSalt,
} from './format.ts'

/** The log's owner. */
export interface WalIdentity {
  readonly clusterId: ClusterId
  readonly nodeId: NodeId
}

/** A directory with its log, as all parts of this folder use it. */
export interface LogDirectory {
  readonly disk: Disk
  readonly directory: string
  readonly identity: WalIdentity
  readonly storeId: string
  /** Computed from storeId; part of every record's checksum. */
  readonly salt: number
}

export function logDirectory(
  { disk, directory, identity }: Pick<LogDirectory, 'disk' | 'directory' | 'identity'>,
  storeId: string,
): LogDirectory {
  assert(storeId.length === 32, 'a store id has 16 bytes')
  return { disk, directory, identity, storeId, salt: storeSalt(storeId) }
}

export interface Segment {
  readonly number: number
  readonly base: number
  readonly size: number
  /** The offset in the file at which the durable batches end. */
  dataEnd: number
  /** The file, opened for durable writes, from before its first write until it is full. */
  file: DiskFile | undefined
}

/** The segment with this number, in a list without gaps that need not begin at 1. */
export function segmentOf(segments: readonly Segment[], number: number): Segment | undefined {
  const first = segments[0]
  return first === undefined ? undefined : segments[number - first.number]
}

const SEGMENT_NAME = /^(\d{12})\.wal$/
const ASIDE_NAME = /^\d{12}\.aside$/
const TEMPORARY_NAME = /^\d{12}\.tmp$/

/** `000000000001.wal`: names sort in the order of their numbers. */
export function segmentName(number: number): string {
  return `${String(number).padStart(12, '0')}.wal`
}

/** The number in a segment's file name, or undefined for any other name. */
export function segmentNumber(name: string): number | undefined {
  const match = SEGMENT_NAME.exec(name)
  return match === null ? undefined : Number(match[1])
}

/** Whether this is the name of a segment that was still being created. Its content was never used. */
export function isUnfinished(name: string): boolean {
  return TEMPORARY_NAME.test(name)
}

/** Whether this is the name of the first segment of a log that will replace a damaged one. */
export function isAside(name: string): boolean {
  return ASIDE_NAME.test(name)
}

export function asidePath(directory: string, number: number): string {
  return `${directory}/${String(number).padStart(12, '0')}.aside`
}

export function segmentPath(directory: string, number: number): string {
  return `${directory}/${segmentName(number)}`
}

function temporaryPath(directory: string, number: number): string {
  return `${directory}/${String(number).padStart(12, '0')}.tmp`
}

/**
 * Creates or replaces a segment file. Zeros, header and `content` go to a temporary file, which is synced before it
 * gets the segment's name; the name is synced before this resolves. So a file with a segment's name is always complete,
 * and a crash at any step leaves the old state or the new one.
 *
 * @param content the bytes from DATA_OFFSET on; none for a new segment
 * @param path its name, if not the usual one
 * @returns its header
 */
export async function makeSegment(
  store: LogDirectory,
  segment: Pick<Segment, 'number' | 'base' | 'size'>,
  content?: Uint8Array,
  path = segmentPath(store.directory, segment.number),
): Promise<SegmentHeader> {
  const { disk, directory } = store
  const header = headerOf(store, segment)
  const temporary = temporaryPath(directory, segment.number)
  const file = await disk.openFile(temporary, { create: true })
  try {
    await file.preallocate(segment.size)
    if (content !== undefined) {
      assert(DATA_OFFSET + content.length <= segment.size, 'the content fits into the segment')
      await writeAll(file, content, DATA_OFFSET)
    }
    await writeAll(file, encodeSegmentHeader(header), 0)
    await file.sync()
  } finally {
    await file.close()
  }
  await disk.rename(temporary, path)
  await disk.syncDirectory(directory)
  return header
}

/** Removes the temporary files of interrupted makeSegment calls. They were never used. */
export async function removeUnfinished(disk: Disk, directory: string): Promise<void> {
  for (const name of await disk.list(directory)) {
    if (isUnfinished(name)) await disk.remove(`${directory}/${name}`)
  }
}

function headerOf(store: LogDirectory, segment: Pick<Segment, 'number' | 'base' | 'size'>): SegmentHeader {
  const { number, base, size } = segment
  return { major: FORMAT_MAJOR, minor: FORMAT_MINOR, number, base, size, storeId: store.storeId, ...store.identity }
}

/** Reads a segment header without checking it against the file's name, size or owner. */
export function readAnyHeader(disk: Disk, path: string): Promise<DecodedHeader> {
  return withFile(disk, path, headerIn)
}

async function headerIn(file: DiskFile): Promise<DecodedHeader> {
  const bytes = Buffer.alloc(SEGMENT_HEADER_BYTES)
  return decodeSegmentHeader(bytes.subarray(0, await file.read(bytes, 0)))
}

/**
 * Reads and checks one segment's header against its name and the file's size.
 *
 * @throws WalVersionError, WalIdentityError, WalDamagedError
 */
export function readHeader(
  disk: Disk,
  directory: string,
  number: number,
  identity: WalIdentity,
): Promise<SegmentHeader> {
  const path = segmentPath(directory, number)
  return withFile(disk, path, async (file) => {
    const decoded = await headerIn(file)
    if (decoded.kind === 'bad') throw new WalDamagedError(path, 0, decoded.why)
    if (decoded.kind === 'otherVersion') throw new WalVersionError(path, decoded.version, `${FORMAT_MAJOR}.x`)
    checkHeader(path, directory, decoded.header, number, identity)
    const size = await file.size()
    if (size !== decoded.header.size) {
      throw new WalDamagedError(path, size, `the file has ${size} bytes but was made with ${decoded.header.size}`)
    }
    return decoded.header
  })
}

function checkHeader(
  path: string,
  directory: string,
  header: SegmentHeader,
  number: number,
  identity: WalIdentity,
): void {
  if (header.clusterId !== identity.clusterId || header.nodeId !== identity.nodeId) {
    throw new WalIdentityError(directory, describeIdentity(header), describeIdentity(identity))
  }
  if (header.number !== number) {
    throw new WalDamagedError(path, 0, `this is segment ${header.number} under another's name`)
  }
  if (header.size < DATA_OFFSET || header.size > SEGMENT_BYTES_MAX) {
    throw new WalDamagedError(path, 0, `${header.size} bytes is not a possible size of a segment`)
  }
}

/** For messages. */
export function describeIdentity(identity: WalIdentity): string {
  return `node ${identity.nodeId} of cluster ${identity.clusterId}`
}
