import { ByteReader, ByteWriter, CodecError } from '../../../base/index.ts'

// An entry of the log, as bytes:
//
//   u8   format, 1
//   u8   kind: 0 command, 1 marker
//   u64  run: the process that proposed it
//   u64  number: its sequence number among the proposals of that process
//   u64  term: the only one in which the entry counts
//   …    the command (value-codec.ts); in a marker nothing, or a note of verifier.ts

const FORMAT = 1
const KINDS = ['command', 'marker'] as const
/** The bytes before the command. */
const ENTRY_HEADER_BYTES = 26

export interface EntryHeader {
  readonly kind: (typeof KINDS)[number]
  /** A random number that identifies one run of a process. */
  readonly run: number
  readonly number: number
  readonly term: number
}

export interface LogEntry extends EntryHeader {
  /** The encoded command; a view of the entry. */
  readonly command: Buffer
}

export function encodeEntry({ kind, run, number, term }: EntryHeader, command: Uint8Array): Buffer {
  const writer = new ByteWriter(ENTRY_HEADER_BYTES + command.length)
  writer.u8(FORMAT)
  writer.u8(KINDS.indexOf(kind))
  writer.u53(run)
  writer.u53(number)
  writer.u53(term)
  writer.raw(command)
  return writer.finish()
}

/** @throws CodecError for bytes that `encodeEntry` did not write */
export function decodeEntry(bytes: Uint8Array): LogEntry {
  const reader = new ByteReader(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength))
  const format = reader.u8()
  if (format !== FORMAT) throw new CodecError(`an entry has format ${format}; this release reads format ${FORMAT}`)
  const kind = KINDS[reader.u8()]
  if (kind === undefined) throw new CodecError('an entry is neither a command nor a marker')
  const [run, number, term] = [reader.u53(), reader.u53(), reader.u53()]
  return { kind, run, number, term, command: reader.raw(reader.remaining) }
}
