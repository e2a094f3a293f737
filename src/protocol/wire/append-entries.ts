import { assert, type ByteReader, type ByteWriter, CodecError, type Field, nodeIdField } from '../../base/index.ts'
import type { AppendEntries, Entry, EntryKind, LogIndex, Term } from '../raft-messages.ts'

// AppendEntries is on the hot path, so it is not a table of fields: its size is computed first, then every byte is
// written directly into the batch buffer.

/** from, to, then term, prevLogIndex, prevLogTerm, leaderCommit, readRound, then the count of entries. */
const APPEND_HEADER_BYTES = 2 + 2 + 5 * 8 + 4
/** term, kind, length of data. An entry's index is not sent: entries follow prevLogIndex without a gap. */
const ENTRY_HEADER_BYTES = 8 + 1 + 4
const ENTRY_KIND_MAX = 2

export const appendEntries: Field<AppendEntries> = { write: writeAppendEntries, read: readAppendEntries }

function writeAppendEntries(writer: ByteWriter, message: AppendEntries): void {
  const { entries } = message
  let size = APPEND_HEADER_BYTES
  for (let i = 0; i < entries.length; i++) size += ENTRY_HEADER_BYTES + entries[i]!.data.length
  let at = writer.reserve(size)
  const target = writer.target
  at = putU16(target, at, message.from)
  at = putU16(target, at, message.to)
  at = putU53(target, at, message.term)
  at = putU53(target, at, message.prevLogIndex)
  at = putU53(target, at, message.prevLogTerm)
  at = putU53(target, at, message.leaderCommit)
  at = putU53(target, at, message.readRound)
  at = putU32(target, at, entries.length)
  for (let i = 0; i < entries.length; i++) {
    const entry = entries[i]!
    assert(entry.index === message.prevLogIndex + 1 + i, 'AppendEntries carries consecutive entries (Raft §5.3)')
    at = putEntry(target, at, entry)
  }
}

function putEntry(target: Buffer, start: number, entry: Entry): number {
  const { data } = entry
  let at = putU53(target, start, entry.term)
  target[at] = entry.kind
  at = putU32(target, at + 1, data.length)
  target.set(data, at)
  return at + data.length
}

/**
 * The entries' `data` are views of the received bytes: see FrameReader for why they stay valid and what they keep
 * alive.
 */
function readAppendEntries(reader: ByteReader): AppendEntries {
  const from = nodeIdField.read(reader)
  const to = nodeIdField.read(reader)
  const term = reader.u53() as Term
  const prevLogIndex = reader.u53() as LogIndex
  const prevLogTerm = reader.u53() as Term
  const leaderCommit = reader.u53() as LogIndex
  const readRound = reader.u53()
  const entries = readEntries(reader, prevLogIndex)
  return { kind: 'appendEntries', from, to, term, prevLogIndex, prevLogTerm, entries, leaderCommit, readRound }
}

function readEntries(reader: ByteReader, prevLogIndex: LogIndex): Entry[] {
  const count = reader.u32()
  // Checked before the array is allocated, because a forged count must not cost memory.
  if (count * ENTRY_HEADER_BYTES > reader.remaining) throw new CodecError(`${count} entries do not fit in the message`)
  if (prevLogIndex + count > Number.MAX_SAFE_INTEGER) throw new CodecError('an entry at an index above 2^53 - 1')
  const entries: Entry[] = []
  for (let i = 1; i <= count; i++) {
    const head = reader.take(ENTRY_HEADER_BYTES)
    const { buffer } = reader
    const kind = buffer[head + 8]!
    if (kind > ENTRY_KIND_MAX) throw new CodecError(`an entry of unknown kind ${kind}`)
    const term = getU53(buffer, head) as Term
    const size = getU32(buffer, head + 9)
    const at = reader.take(size)
    const data = buffer.subarray(at, at + size)
    entries.push({ term, index: (prevLogIndex + i) as LogIndex, kind: kind as EntryKind, data })
  }
  return entries
}

function putU16(target: Buffer, at: number, value: number): number {
  target[at] = value >>> 8
  target[at + 1] = value
  return at + 2
}

function putU32(target: Buffer, at: number, value: number): number {
  target[at] = value >>> 24
  target[at + 1] = value >>> 16
  target[at + 2] = value >>> 8
  target[at + 3] = value
  return at + 4
}

function putU53(target: Buffer, at: number, value: number): number {
  return putU32(target, putU32(target, at, Math.floor(value / 2 ** 32)), value >>> 0)
}

function getU32(source: Buffer, at: number): number {
  return ((source[at]! << 24) | (source[at + 1]! << 16) | (source[at + 2]! << 8) | source[at + 3]!) >>> 0
}

function getU53(source: Buffer, at: number): number {
  const high = getU32(source, at)
  if (high > 0x1fffff) throw new CodecError('a whole number above 2^53 - 1')
  return high * 2 ** 32 + getU32(source, at + 4)
}
