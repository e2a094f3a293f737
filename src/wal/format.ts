import { crc32 } from 'node:zlib'
import { assert, type Brand, ByteReader, ByteWriter, type ClusterId, CodecError, type NodeId } from '../base/index.ts'

/**
 * The format of the log. All numbers are big-endian.
 *
 * A segment is a file of a fixed size, filled with zeros before its first use:
 *
 *     0               128          4096                                              size
 *     +----------------+------------+-------+-------+-----+--------------------------+
 *     | segment header |   zeros    | batch | batch | ... |          zeros           |
 *     +----------------+------------+-------+-------+-----+--------------------------+
 *
 * A batch is the content of one write: a mark, then the waiting records, then an end. It never crosses segments.
 *
 *     +------+--------+--------+-----+-----+    mark, record and end are framed alike:
 *     | mark | record | record | ... | end |
 *     +------+--------+--------+-----+-----+    0        4      5       9
 *                                               +--------+------+-------+---------+
 *     mark = type 240, payload:                 | length | type | crc32 | payload |
 *                                               |  u32   |  u8  |  u32  |         |
 *     0             8       12       16         +--------+------+-------+---------+
 *     +-------------+-------+--------+
 *     | syncedUpTo  | bytes | count  |          bytes that follow the mark, and how many records
 *     |    u64      |  u32  |  u32   |
 *     +-------------+-------+--------+
 *
 *     end = type 242, payload: one byte 0xff. So no complete batch ends in a zero byte.
 *
 * The crc covers length, type and payload. Its seed is computed from the store's id and the record's own position. So
 * bytes from another store, segment or position never validate as a record here. Nor does a payload that imitates a
 * record, because its author does not know the store's id.
 *
 * This is a record of type 7 with the payload `vote`, where `cc` stands for the checksum:
 *
 *     00 00 00 04   07   cc cc cc cc   76 6f 74 65
 *
 * Recovery rule: `syncedUpTo` says that every byte before that position was on disk when the mark was written. A last
 * batch in which zeros show an incomplete write is torn: it was never acknowledged, so recovery truncates it. Other bad
 * bytes are damage, and recovery truncates nothing. segment-scanner.ts lists the cases.
 */
export const SEGMENT_HEADER_BYTES = 128
/** The limit of a segment's size, because a reader holds one segment in memory. */
export const SEGMENT_BYTES_MAX = 1024 * 1024 * 1024
/** The offset of the first batch. It begins a page of its own, so no later write touches the header's page again. */
export const DATA_OFFSET = 4096
/** length, type, crc32. */
export const RECORD_HEAD_BYTES = 9
const MARK_PAYLOAD_BYTES = 16
/** A mark with its frame. */
export const MARK_BYTES = RECORD_HEAD_BYTES + MARK_PAYLOAD_BYTES
/** The mark's record type. The caller uses 1 to 239. 0 is never written, so zeros are never a record. */
export const MARK_TYPE = 240
/**
 * Contains the position at which the log begins after older segments were removed. Payload: a position, u64. Since 1.1.
 */
export const BEGIN_TYPE = 241
/** The last record of every batch. Payload: one byte that is not zero. Since 1.1. */
export const END_TYPE = 242
const END_PAYLOAD = Buffer.from([0xff])
const END_BYTES = RECORD_HEAD_BYTES + END_PAYLOAD.length
/** The size of a batch without records: the overhead of every batch. */
export const EMPTY_BATCH_BYTES = MARK_BYTES + END_BYTES
export const FORMAT_MAJOR = 1
/** 1.1: a log need not begin with segment 1; records of BEGIN_TYPE; batches end in a record of END_TYPE. */
export const FORMAT_MINOR = 1

const MAGIC = Buffer.from('CDTWAL\r\n', 'latin1')
const CRC_AT = SEGMENT_HEADER_BYTES - 4

/** The start of a record: its segment's base plus its offset in the file, in bytes. Always increases; below 2^53. */
export type Position = Brand<number, 'Position'>

export interface SegmentHeader {
  readonly major: number
  readonly minor: number
  /** 1, 2, 3, … without a gap. */
  readonly number: number
  /** The position of the file's first byte: the sum of the sizes of all segments before it. */
  readonly base: number
  /** The file's size in bytes. */
  readonly size: number
  /** 16 random bytes in hex, made with the directory. */
  readonly storeId: string
  readonly clusterId: ClusterId
  readonly nodeId: NodeId
}

/**
 *     0        8       10      12       20     28     36        52       54       55           124     128
 *     +--------+-------+-------+--------+------+------+---------+--------+--------+------------+-------+
 *     | magic  | major | minor | number | base | size | storeId | nodeId | length | cluster id | crc32 |
 *     |        |  u16  |  u16  |  u64   | u64  | u64  |   16    |  u16   |   u8   | and zeros  |  u32  |
 *     +--------+-------+-------+--------+------+------+---------+--------+--------+------------+-------+
 *
 * Magic, versions and crc have the same offsets in every version, so that a newer header can be distinguished from a
 * damaged one.
 */
export function encodeSegmentHeader(header: SegmentHeader): Buffer {
  const writer = new ByteWriter(SEGMENT_HEADER_BYTES)
  writer.raw(MAGIC)
  writer.u16(header.major)
  writer.u16(header.minor)
  writer.u53(header.number)
  writer.u53(header.base)
  writer.u53(header.size)
  writer.raw(Buffer.from(header.storeId, 'hex'))
  writer.u16(header.nodeId)
  const cluster = Buffer.from(header.clusterId, 'latin1')
  writer.u8(cluster.length)
  writer.raw(cluster)
  assert(writer.length <= CRC_AT, 'the header has room for its cluster id')
  writer.raw(Buffer.alloc(CRC_AT - writer.length))
  writer.u32(crc32(writer.finish()))
  return writer.finish()
}

export type DecodedHeader =
  | { readonly kind: 'header'; readonly header: SegmentHeader }
  /** An intact header of another major version; its other fields may have any meaning. */
  | { readonly kind: 'otherVersion'; readonly version: string }
  | { readonly kind: 'bad'; readonly why: string }

/**
 * Decodes a segment header. A newer minor version is read like this one, because it only adds things that may be
 * ignored.
 */
export function decodeSegmentHeader(bytes: Buffer): DecodedHeader {
  const bad = (why: string): DecodedHeader => ({ kind: 'bad', why })
  if (bytes.length < SEGMENT_HEADER_BYTES) return bad(`the file ends inside its header, after ${bytes.length} bytes`)
  if (!bytes.subarray(0, MAGIC.length).equals(MAGIC)) return bad('the file does not begin as a log segment does')
  if (crc32(bytes.subarray(0, CRC_AT)) !== bytes.readUInt32BE(CRC_AT)) {
    return bad("the segment header's checksum is wrong")
  }
  const reader = new ByteReader(bytes, MAGIC.length, CRC_AT)
  const major = reader.u16()
  const minor = reader.u16()
  if (major !== FORMAT_MAJOR) return { kind: 'otherVersion', version: `${major}.${minor}` }
  try {
    return { kind: 'header', header: readFields(reader, major, minor) }
  } catch (error) {
    // The checksum is right, but no version writes such fields.
    if (error instanceof CodecError) return bad(`the segment header makes no sense: ${error.message}`)
    throw error
  }
}

function readFields(reader: ByteReader, major: number, minor: number): SegmentHeader {
  return {
    major,
    minor,
    number: reader.u53(),
    base: reader.u53(),
    size: reader.u53(),
    storeId: reader.raw(16).toString('hex'),
    nodeId: reader.u16() as NodeId,
    clusterId: reader.raw(reader.u8()).toString('latin1') as ClusterId,
  }
}

/** The part of every record's checksum seed that depends on the store. */
export function storeSalt(storeId: string): number {
  return crc32(Buffer.from(storeId, 'hex'))
}

// Different seeds give different checksums over the same bytes, because a crc step is a bijection of its state.
function seedOf(salt: number, position: number): number {
  return (salt ^ (position | 0) ^ Math.imul(Math.floor(position / 2 ** 32), 0x9e3779b1)) >>> 0
}

const CRC_TABLE = Uint32Array.from({ length: 256 }, (_, index) => {
  let value = index
  for (let bit = 0; bit < 8; bit++) value = value & 1 ? (value >>> 1) ^ 0xedb88320 : value >>> 1
  return value
})

// Equals zlib.crc32 over length and type, without allocating a five-byte view per record.
function crcOfHead(length: number, type: number, seed: number): number {
  let crc = ~seed
  crc = CRC_TABLE[(crc ^ (length >>> 24)) & 0xff]! ^ (crc >>> 8)
  crc = CRC_TABLE[(crc ^ (length >>> 16)) & 0xff]! ^ (crc >>> 8)
  crc = CRC_TABLE[(crc ^ (length >>> 8)) & 0xff]! ^ (crc >>> 8)
  crc = CRC_TABLE[(crc ^ length) & 0xff]! ^ (crc >>> 8)
  crc = CRC_TABLE[(crc ^ type) & 0xff]! ^ (crc >>> 8)
  return ~crc >>> 0
}

/** Writes a framed record at `at`. The caller has reserved RECORD_HEAD_BYTES and the payload's length. */
export function encodeFramedRecord(
  target: Buffer,
  at: number,
  position: number,
  salt: number,
  type: number,
  payload: Uint8Array,
): void {
  target.writeUInt32BE(payload.length, at)
  target[at + 4] = type
  target.writeUInt32BE(crc32(payload, crcOfHead(payload.length, type, seedOf(salt, position))), at + 5)
  target.set(payload, at + RECORD_HEAD_BYTES)
}

/**
 * The size of the valid record at `at`, including its frame; 0 when there is no valid record between `at` and `end`.
 */
export function recordSize(bytes: Buffer, at: number, end: number, position: number, salt: number): number {
  if (end - at < RECORD_HEAD_BYTES) return 0
  const length = bytes.readUInt32BE(at)
  const type = bytes[at + 4]!
  if (type === 0 || length > end - at - RECORD_HEAD_BYTES) return 0
  const payload = bytes.subarray(at + RECORD_HEAD_BYTES, at + RECORD_HEAD_BYTES + length)
  const crc = crc32(payload, crcOfHead(length, type, seedOf(salt, position)))
  return crc === bytes.readUInt32BE(at + 5) ? RECORD_HEAD_BYTES + length : 0
}

/** The first record of every batch. */
export interface Mark {
  /** Every byte before this position was on disk when the mark was written. */
  readonly syncedUpTo: number
  /** Bytes that follow in the same write: the records, and since 1.1 the end. */
  readonly bytes: number
  /** How many records there are, without the end. */
  readonly count: number
}

export function encodeMark(target: Buffer, at: number, position: number, salt: number, mark: Mark): void {
  const writer = new ByteWriter(MARK_PAYLOAD_BYTES)
  writer.u53(mark.syncedUpTo)
  writer.u32(mark.bytes)
  writer.u32(mark.count)
  encodeFramedRecord(target, at, position, salt, MARK_TYPE, writer.finish())
}

/**
 * Writes a batch's mark before its records and its end after them. The batch at `position` fills `target` from `at` on.
 */
export function encodeFrameOfBatch(
  target: Buffer,
  at: number,
  position: number,
  salt: number,
  { syncedUpTo, length, count }: { readonly syncedUpTo: number; readonly length: number; readonly count: number },
): void {
  encodeMark(target, at, position, salt, { syncedUpTo, bytes: length - MARK_BYTES, count })
  const toEnd = length - END_BYTES
  encodeFramedRecord(target, at + toEnd, position + toEnd, salt, END_TYPE, END_PAYLOAD)
}

/** The valid mark at `at`, or undefined. */
export function decodeMark(bytes: Buffer, at: number, position: number, salt: number): Mark | undefined {
  if (bytes[at + 4] !== MARK_TYPE || at + MARK_BYTES > bytes.length) return undefined
  if (recordSize(bytes, at, at + MARK_BYTES, position, salt) !== MARK_BYTES) return undefined
  if (!isU53(bytes, at + RECORD_HEAD_BYTES)) return undefined
  const reader = new ByteReader(bytes, at + RECORD_HEAD_BYTES, at + MARK_BYTES)
  return { syncedUpTo: reader.u53(), bytes: reader.u32(), count: reader.u32() }
}

/** Whether the record at `at` is the end of a batch. */
export function isEnd(bytes: Buffer, at: number, base: number, salt: number): boolean {
  return bytes[at + 4] === END_TYPE && recordSize(bytes, at, bytes.length, base + at, salt) === END_BYTES
}

export function encodeBegin(position: number): Buffer {
  const writer = new ByteWriter(8)
  writer.u53(position)
  return writer.finish()
}

/** The position in the valid record of BEGIN_TYPE from `at` to `end`; undefined when it is not a possible position. */
export function decodeBegin(bytes: Buffer, at: number, end: number): number | undefined {
  if (end - at < RECORD_HEAD_BYTES + 8 || !isU53(bytes, at + RECORD_HEAD_BYTES)) return undefined
  return new ByteReader(bytes, at + RECORD_HEAD_BYTES, end).u53()
}

function isU53(bytes: Buffer, at: number): boolean {
  return bytes.readUInt32BE(at) < 2 ** 21
}

/**
 * A mark begins with three zeros and these bytes. The search skips the zeros, because preallocated space is full of
 * them: a search that began with them took 208 ms for 16 MiB (measured), this one 0.2 ms.
 */
const MARK_BEGINS = Buffer.from([MARK_PAYLOAD_BYTES, MARK_TYPE])
const ZEROS_BEFORE = 3

/** The offset of the first valid mark at or after `from`, or -1. */
export function findMark(bytes: Buffer, from: number, base: number, salt: number): number {
  for (let found = bytes.indexOf(MARK_BEGINS, from + ZEROS_BEFORE); found >= 0;) {
    const at = found - ZEROS_BEFORE
    if (decodeMark(bytes, at, base + at, salt) !== undefined) return at
    found = bytes.indexOf(MARK_BEGINS, found + 1)
  }
  return -1
}
