import { type ByteReader, ByteWriter, CodecError, decodeField, flag, type NodeId } from '../base/index.ts'
import {
  type ConfigurationData,
  decodeConfiguration,
  type Entry,
  type EntryKind,
  encodeConfiguration,
  type HardState,
  type LogIndex,
  NO_INDEX,
  type SnapshotPosition,
  type Term,
} from '../raft/index.ts'
import { ReplicaLogMalformedError } from './errors.ts'

/**
 * The replica's records in the durable log. Numbers are big-endian; u53 is a whole number in eight bytes.
 *
 *     entries    | first index u53 | count u32 | count × ( term u53 | kind u8 | length u32 | data ) |
 *     hardState  | current term u53 | voted for u16, 0 for none | commit index u53 |
 *     peer       | node id u16 | acknowledged u53 | store id: length u16, text |
 *     base       | index u53 | term u53 | flags u8: 1 = discard |
 *     doubt      | 0 or 1 u8 |
 *     bootstrap  | a configuration, as in an entry |
 *
 * Recovery rule: read all records in order. Of hard state, base, doubt and bootstrap, the last record counts, and of
 * each peer its last record. A record of entries continues the log, or replaces it from the record's first index on
 * (Raft §5.3). A base says that a snapshot covers the log up to its index: earlier entries do not count and may be
 * missing, because older segments are removed. A base with `discard` deletes the whole log before it; the log begins
 * again after the base. A correct node never writes a gap or a decreasing term: then the node refuses to start.
 *
 * Before segments are removed, the records that must survive (base, hard state, doubt, bootstrap, peers) are written
 * again.
 *
 * Release 0.1 wrote hard states without a commit index, and no records of base, doubt and bootstrap.
 */
export const RecordType = { entries: 1, hardState: 2, peer: 3, base: 4, doubt: 5, bootstrap: 6 } as const

const ENTRIES_HEAD_BYTES = 12
const ENTRY_HEAD_BYTES = 13

/** A durable record about another node. */
export interface PeerRecord {
  readonly nodeId: NodeId
  /** The data directory that this node id is bound to. */
  readonly storeId: string
  /**
   * A lower bound of the highest committed index that the peer acknowledged to this node. The peer must never come back
   * with a shorter log.
   */
  readonly acknowledged: number
}

/** The end (exclusive) of the entries from `start` on that fit into one record of about `bytesMax`. */
export function recordEnd(entries: readonly Entry[], start: number, bytesMax: number): number {
  let end = start + 1
  let bytes = entries[start]!.data.length
  while (end < entries.length) {
    bytes += entries[end]!.data.length + ENTRY_HEAD_BYTES
    if (bytes > bytesMax) break
    end++
  }
  return end
}

/** The payload of a record with `entries[start..end)`, which are consecutive. */
export function encodeEntries(entries: readonly Entry[], start: number, end: number): Buffer {
  let size = ENTRIES_HEAD_BYTES
  for (let i = start; i < end; i++) size += ENTRY_HEAD_BYTES + entries[i]!.data.length
  const writer = new ByteWriter(size)
  writer.u53(entries[start]!.index)
  writer.u32(end - start)
  for (let i = start; i < end; i++) {
    const entry = entries[i]!
    writer.u53(entry.term)
    writer.u8(entry.kind)
    writer.bytes(entry.data)
  }
  return writer.finish()
}

/**
 * Calls `visit` for each entry. `data` is a view of `payload`, not a copy.
 *
 * @throws ReplicaLogMalformedError when the payload is not an output of `encodeEntries`
 */
export function decodeEntries(payload: Uint8Array, visit: (entry: Entry) => void): void {
  readWhole('entries', payload, (reader) => {
    const firstIndex = reader.u53()
    const count = reader.u32()
    for (let i = 0; i < count; i++) {
      const term = reader.u53() as Term
      const kind = reader.u8() as EntryKind
      if (kind > 2) throw new CodecError(`an entry of the unknown kind ${kind}`)
      visit({ term, index: (firstIndex + i) as LogIndex, kind, data: reader.bytes() })
    }
  })
}

export function encodeHardState(state: HardState): Buffer {
  const writer = new ByteWriter(18)
  writer.u53(state.currentTerm)
  writer.u16(state.votedFor ?? 0)
  writer.u53(state.commitIndex)
  return writer.finish()
}

/** @throws ReplicaLogMalformedError when no release's `encodeHardState` writes this payload */
export function decodeHardState(payload: Uint8Array): HardState {
  return readWhole('hard state', payload, (reader) => {
    const currentTerm = reader.u53() as Term
    const votedFor = reader.u16()
    const commitIndex = reader.remaining < 8 ? NO_INDEX : (reader.u53() as LogIndex)
    return { currentTerm, votedFor: votedFor === 0 ? undefined : (votedFor as NodeId), commitIndex }
  })
}

/** The beginning of the log: a snapshot covers everything up to `position`. */
export interface BaseRecord {
  readonly position: SnapshotPosition
  /** This record deletes the whole log before it. */
  readonly discard: boolean
}

export function encodeBase({ position, discard }: BaseRecord): Buffer {
  const writer = new ByteWriter(17)
  writer.u53(position.index)
  writer.u53(position.term)
  writer.u8(discard ? 1 : 0)
  return writer.finish()
}

/** @throws ReplicaLogMalformedError when the payload is not what `encodeBase` writes */
export function decodeBase(payload: Uint8Array): BaseRecord {
  return readWhole('base', payload, (reader) => {
    const position = { index: reader.u53() as LogIndex, term: reader.u53() as Term }
    return { position, discard: flag.read(reader) }
  })
}

/** @param doubtful a part of the log or of the votes was lost to damage */
export function encodeDoubt(doubtful: boolean): Buffer {
  return Buffer.from([doubtful ? 1 : 0])
}

/** @throws ReplicaLogMalformedError when the payload is not what `encodeDoubt` writes */
export function decodeDoubt(payload: Uint8Array): boolean {
  return readWhole('doubt', payload, flag.read)
}

/** The configuration that the log begins with, before its first entry. */
export function encodeBootstrap(data: ConfigurationData): Uint8Array {
  return encodeConfiguration(data)
}

/** @throws ReplicaLogMalformedError when the payload is not what `encodeBootstrap` writes */
export function decodeBootstrap(payload: Uint8Array): ConfigurationData {
  return understood('bootstrap', () => decodeConfiguration(payload))
}

export function encodePeer(peer: PeerRecord): Buffer {
  const writer = new ByteWriter(64)
  writer.u16(peer.nodeId)
  writer.u53(peer.acknowledged)
  writer.text(peer.storeId)
  return writer.finish()
}

/** @throws ReplicaLogMalformedError when the payload is not what `encodePeer` writes */
export function decodePeer(payload: Uint8Array): PeerRecord {
  return readWhole('peer', payload, (reader) => {
    const nodeId = reader.u16() as NodeId
    const acknowledged = reader.u53()
    return { nodeId, acknowledged, storeId: reader.text() }
  })
}

function readWhole<T>(name: string, payload: Uint8Array, read: (reader: ByteReader) => T): T {
  return understood(name, () => decodeField({ read }, payload))
}

function understood<T>(name: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (error instanceof CodecError)
      throw new ReplicaLogMalformedError(`a record of kind "${name}": ${error.message}`, { cause: error })
    throw error
  }
}
