import { crc32 } from 'node:zlib'
import { ByteReader, ByteWriter, type ClusterId, CodecError, type NodeId, parseNodeId } from '../../base/index.ts'
import { type Entry, EntryKind, type LogIndex, type Term } from '../../protocol/index.ts'
import { randomBytes } from '../decision-log/index.ts'
import type { KeyValue } from './client/messages.ts'

// The values of the log's keys. Small ones are JSON, so that an operator can read them with etcdctl.

/** Readers refuse a log of a newer format instead of misreading it. */
export const LOG_FORMAT = 1

export interface Identity {
  readonly format: number
  readonly cluster: string
  readonly storeId: string
}

/** The identity of a log that begins now. */
export function newIdentity(
  cluster: ClusterId,
  source: { readonly randomFill: (bytes: Uint8Array) => void },
): Identity {
  return { format: LOG_FORMAT, cluster, storeId: randomBytes(source, 16).toString('hex') }
}

/** The end of the log. */
export interface Head {
  readonly index: number
  readonly term: number
  /** The id of the leadership that appended last. Earlier releases and `restoreIntoEtcd` write none. */
  readonly leadership?: number
}

export interface Leader {
  readonly node: NodeId
  readonly address: string
}

/** The value of the leader's key. */
export interface Candidate extends Leader {
  /** A random id; see leadership-history.ts. */
  readonly leadership: number
}

/** A leader and its key. */
export interface KnownLeader extends Leader {
  /** The revision at which it became the leader. */
  readonly createRevision: number
  readonly leadership?: number
}

/** A running coordinator. */
export interface RunningNode extends Leader {
  /** Distinguishes two processes with the same id. */
  readonly run: number
  /** The `PROTOCOL_MINOR` of its release. */
  readonly protocolMinor: number
}

/** The value of the key `snapshot`: describes the newest complete snapshot. */
export interface SnapshotManifest {
  /** Part of the keys of its pieces. No other attempt to write a snapshot uses the same name. */
  readonly name: string
  readonly index: number
  readonly term: number
  readonly pieces: number
  readonly bytes: number
  readonly takenAtMs: number
}

export const EMPTY_HEAD: Head = { index: 0, term: 0 }

/** @throws CodecError */
export function readJson(value: Buffer): unknown {
  try {
    return JSON.parse(value.toString())
  } catch (cause) {
    throw new CodecError('a value of the log in etcd is not JSON', { cause })
  }
}

/** @throws CodecError for anything but a JSON object with these numbers and strings */
export function readValue<T extends object>(
  value: Buffer,
  numbers: readonly (keyof T)[],
  strings: readonly (keyof T)[],
): T {
  const found = readJson(value) as Partial<Record<keyof T, unknown>> | null
  const isValid =
    numbers.every((key) => Number.isSafeInteger(found?.[key])) &&
    strings.every((key) => typeof found?.[key] === 'string')
  if (!isValid) throw new CodecError(`a value of the log in etcd lacks a field: ${value.toString().slice(0, 200)}`)
  return found as T
}

export function readIdentity(value: Buffer): Identity {
  return readValue<Identity>(value, ['format'], ['cluster', 'storeId'])
}

export function readHead(value: Buffer | undefined): Head {
  return value === undefined ? EMPTY_HEAD : readValue<Head>(value, ['index', 'term'], [])
}

export function readLeader({ value, createRevision }: KeyValue): KnownLeader {
  const leader = readValue<Leader>(value, ['node'], ['address'])
  return { ...leader, node: parseNodeId(leader.node), createRevision }
}

/** Releases that do not publish their `PROTOCOL_MINOR` have this one. */
const UNPUBLISHED_MINOR = 4

export function readNode(value: Buffer): RunningNode {
  const node = readValue<RunningNode>(value, ['node', 'run'], ['address'])
  const protocolMinor = Number.isSafeInteger(node.protocolMinor) ? node.protocolMinor : UNPUBLISHED_MINOR
  return { ...node, node: parseNodeId(node.node), protocolMinor }
}

export function readSnapshotManifest(value: Buffer): SnapshotManifest {
  return readValue<SnapshotManifest>(value, ['index', 'term', 'pieces', 'bytes', 'takenAtMs'], ['name'])
}

/**
 * Entries that were appended together:
 *
 *     +--------+-------------+-------+-------+------------------------+-------+
 *     | format | first index | term  | count | length u32, payload ... | crc32 |
 *     |   u8   |     u53     |  u53  |  u32  |       for each          |  u32  |
 *     +--------+-------------+-------+-------+------------------------+-------+
 *
 * The crc covers everything before it: etcd's store does not checksum its values.
 */
export function encodeBatch(firstIndex: number, term: number, payloads: readonly Uint8Array[]): Buffer {
  const writer = new ByteWriter(64 + payloads.reduce((bytes, payload) => bytes + payload.length + 4, 0))
  writer.u8(LOG_FORMAT)
  writer.u53(firstIndex)
  writer.u53(term)
  writer.u32(payloads.length)
  for (const payload of payloads) writer.bytes(payload)
  writer.u32(crc32(writer.finish()))
  return writer.finish()
}

/** The crc that ends a batch. */
export function checksumOf(batch: Buffer): number {
  return batch.readUInt32BE(batch.length - 4)
}

/** The overhead of each payload in a batch. */
export const PAYLOAD_OVERHEAD_BYTES = 4

/** @throws CodecError when the bytes are damaged or of another format */
export function decodeBatch(value: Buffer): readonly Entry[] {
  const end = value.length - 4
  if (end < 0 || crc32(value.subarray(0, end)) !== value.readUInt32BE(end)) {
    throw new CodecError('a batch of the log in etcd has a wrong checksum')
  }
  const reader = new ByteReader(value, 0, end)
  const format = reader.u8()
  if (format !== LOG_FORMAT) throw new CodecError(`a batch of the log in etcd has the unknown format ${format}`)
  const firstIndex = reader.u53()
  const term = reader.u53() as Term
  const entries = Array.from({ length: reader.u32() }, (_, at): Entry => {
    return { index: (firstIndex + at) as LogIndex, term, kind: EntryKind.command, data: reader.bytes() }
  })
  reader.finish()
  return entries
}
