import {
  type ByteReader,
  ByteWriter,
  CodecError,
  decodeField,
  encodeField,
  type Field,
  flag,
  type NodeId,
  nodeIdField,
  record,
  text,
  u53,
} from '../../../base/index.ts'
import {
  type Entry,
  type EntryKind,
  type LogIndex,
  NO_INDEX,
  type SnapshotPosition,
  type Term,
} from '../../../protocol/index.ts'
import type { WalRecord } from '../../../wal/index.ts'
import { ReplicaLogMalformedError } from '../../decision-log/index.ts'
import { type ConfigurationData, decodeConfiguration, encodeConfiguration, type HardState } from '../../raft/index.ts'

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
 * The `doubt` record is the lost-log mark (consensus/raft/lost-log.ts). Recovery rule: read all records in order. Of
 * hard state, base, doubt and bootstrap, the last record counts, and of each peer its last record. A record of entries
 * continues the log, or replaces it from the record's first index on (Raft §5.3). A base says that a snapshot covers
 * the log up to its index: earlier entries do not count and may be missing, because older segments are removed. A base
 * with `discard` deletes the whole log before it; the log begins again after the base. A correct node never writes a
 * gap or a decreasing term: then the node refuses to start.
 *
 * Before segments are removed, the records that must survive (base, hard state, doubt, bootstrap, peers) are written
 * again.
 *
 * Release 0.1 wrote hard states without a commit index, and no records of base, doubt and bootstrap.
 */
export const RaftRecordType = { entries: 1, hardState: 2, peer: 3, base: 4, doubt: 5, bootstrap: 6 } as const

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

/** The beginning of the log: a snapshot covers everything up to `position`. */
export interface BaseRecord {
  readonly position: SnapshotPosition
  /** This record deletes the whole log before it. */
  readonly discard: boolean
}

/** The content of each kind of record, except for entries. */
interface Contents {
  readonly hardState: HardState
  readonly peer: PeerRecord
  readonly base: BaseRecord
  /** The lost-log mark: damage destroyed a part of the log or of the votes. */
  readonly doubt: boolean
  /** The configuration that the log begins with, before its first entry. */
  readonly bootstrap: ConfigurationData
}

const term = u53 as Field<Term>
const index = u53 as Field<LogIndex>
const position = record<SnapshotPosition>((read) => ({ index: read(index), term: read(term) }))
const vote: Field<NodeId | undefined> = {
  write: (writer, nodeId) => writer.u16(nodeId ?? 0),
  read: (reader) => (reader.u16() || undefined) as NodeId | undefined,
}
const commitIndex: Field<LogIndex> = {
  write: index.write,
  read: (reader) => (reader.remaining < 8 ? NO_INDEX : index.read(reader)),
}

const LAYOUTS: { readonly [Kind in keyof Contents]: Field<Contents[Kind]> } = {
  hardState: record((read) => ({ currentTerm: read(term), votedFor: read(vote), commitIndex: read(commitIndex) })),
  peer: record((read) => ({ nodeId: read(nodeIdField), acknowledged: read(u53), storeId: read(text) })),
  base: record((read) => ({ position: read(position), discard: read(flag) })),
  doubt: flag,
  bootstrap: {
    write: (writer, data) => writer.raw(encodeConfiguration(data)),
    read: (reader) => decodeConfiguration(reader.raw(reader.remaining)),
  },
}

export function encodeRaftRecord<Kind extends keyof Contents>(kind: Kind, content: Contents[Kind]): WalRecord {
  return { type: RaftRecordType[kind], payload: encodeField(LAYOUTS[kind], content) }
}

/** @throws ReplicaLogMalformedError when no release writes this payload */
export function decodeRaftRecord<Kind extends keyof Contents>(kind: Kind, payload: Uint8Array): Contents[Kind] {
  return readWhole(kind, payload, LAYOUTS[kind].read)
}

/**
 * The first records of a log that replaces a damaged one. The lost-log mark comes first, and the log begins again after
 * `position`.
 */
export function lostLogRecords(
  hardState: HardState,
  position: SnapshotPosition,
  peers: readonly PeerRecord[],
  bootstrap: ConfigurationData | undefined,
): readonly WalRecord[] {
  return [
    encodeRaftRecord('doubt', true),
    encodeRaftRecord('hardState', hardState),
    encodeRaftRecord('base', { position, discard: true }),
    ...peers.map((peer) => encodeRaftRecord('peer', peer)),
    ...(bootstrap === undefined ? [] : [encodeRaftRecord('bootstrap', bootstrap)]),
  ]
}

function readWhole<T>(kind: string, payload: Uint8Array, read: (reader: ByteReader) => T): T {
  try {
    return decodeField({ read }, payload)
  } catch (cause) {
    if (!(cause instanceof CodecError)) throw cause
    throw new ReplicaLogMalformedError(`a record of kind "${kind}": ${cause.message}`, { cause })
  }
}
