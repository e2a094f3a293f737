import {
  BRANCHES_MAX,
  type ByteReader,
  type ByteWriter,
  branchIdField,
  CodecError,
  enumField,
  type Field,
  list,
  nameField,
  nodeIdField,
  optional,
  record,
  text,
  u8,
  u16,
  u53,
} from '../../base/index.ts'
import type { BranchRecord, Knowledge } from '../transaction.ts'
import type { LeaderHint, NodeIdentity } from './messages.ts'

// Fields that several kinds of messages share. An enum value's index is on the wire, so only append to the lists.

const BRANCH_KINDS = ['local', 'service', 'kv'] as const
const RECORDED_VOTES = [undefined, 'commit', 'readOnly'] as const
const KNOWLEDGE = ['committed', 'aborted', 'preparing', 'unknown', 'forgotten'] as const
const ABORT_REASONS = ['votedAbort', 'deadline', 'requested', 'presumed', 'unreachable'] as const

/** A flag after the fields of a frame. It is one byte, left out while the flag is not set. Bits 1 to 7 are reserved. */
export const addedFlag: Field<boolean> = {
  write: (writer, value) => {
    if (value) writer.u8(1)
  },
  read: (reader) => {
    if (reader.remaining === 0) return false
    const flags = reader.u8()
    if (flags !== 1) throw new CodecError(`flags 0x${flags.toString(16)} are unknown, or should have been left out`)
    return true
  },
}

/** The last value of a frame, which is left out when there is none. */
export function last<T>(field: Field<T>): Field<T | undefined> {
  return {
    write: (writer, value) => {
      if (value !== undefined) field.write(writer, value)
    },
    read: (reader) => (reader.remaining === 0 ? undefined : field.read(reader)),
  }
}

/** A string with a u32 length, because JSON may exceed 64 KiB. */
export const longText: Field<string> = {
  write: (writer, value) => {
    const size = Buffer.byteLength(value)
    writer.u32(size)
    const at = writer.reserve(size)
    writer.target.write(value, at, size, 'utf8')
  },
  read: (reader) => {
    const size = reader.u32()
    const at = reader.take(size)
    return reader.buffer.toString('utf8', at, at + size)
  },
}

/** A human-readable message. A very long one is truncated, because sending a refusal must never fail. */
export const messageText: Field<string> = {
  write: (writer, value) => writer.text(value.slice(0, 4000)),
  read: text.read,
}

/**
 * A duration from a caller. Fractions are removed and the value is limited to the valid range, as `setTimeout` does.
 */
export const durationMs: Field<number> = {
  write: (writer, value) => writer.u53(Math.min(Math.max(Math.trunc(value) || 0, 0), Number.MAX_SAFE_INTEGER)),
  read: u53.read,
}

/** A list with at most one item per branch. */
export function ofBranches<T>(item: Field<T>): Field<readonly T[]> {
  return list(u8, item, BRANCHES_MAX)
}

const branchKind = enumField(BRANCH_KINDS, 'branch kind')
const recordedVote = enumField(RECORDED_VOTES, 'recorded vote')
const optionalText = optional(text)

export const branchRecords: Field<readonly BranchRecord[]> = ofBranches(
  record<BranchRecord>((read) => ({
    branch: read(branchIdField),
    kind: read(branchKind),
    participant: read(nameField),
    vote: read(recordedVote),
    evidence: read(optionalText),
  })),
)

export const leaderHint = record<LeaderHint>((read) => ({ nodeId: read(nodeIdField), address: read(text) }))

export const identity = record<Omit<NodeIdentity, 'run'>>((read) => ({
  nodeId: read(nodeIdField),
  storeId: read(text),
  durableIndex: read(u53),
}))

const knowledgeKind = enumField(KNOWLEDGE, 'outcome')
const abortReason = enumField(ABORT_REASONS, 'abort reason')
const aborted = record<Extract<Knowledge, { kind: 'aborted' }>>((read) => ({
  kind: 'aborted',
  reason: read(abortReason),
  participant: read(optionalText),
}))

export const knowledge: Field<Knowledge> = {
  write: (writer: ByteWriter, value) => {
    knowledgeKind.write(writer, value.kind)
    if (value.kind === 'aborted') aborted.write(writer, value)
  },
  read: (reader: ByteReader) => {
    const kind = knowledgeKind.read(reader)
    return kind === 'aborted' ? aborted.read(reader) : { kind }
  },
}

/** A list with a `u16` count, of at most `max`. */
export function upTo<T>(max: number, item: Field<T>): Field<readonly T[]> {
  return list(u16, item, max)
}
