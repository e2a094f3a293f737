import { ByteReader, ByteWriter, CodecError } from './bytes.ts'
import {
  BRANCHES_MAX,
  type BranchId,
  type ClusterId,
  MalformedIdError,
  type NodeId,
  parseClusterId,
  type Txid,
  txidFromBytes,
  txidToBytes,
} from './ids.ts'
import type { IssuerId } from './issuer.ts'

/**
 * How a value is encoded: one declaration writes and reads it. The formats on the wire and on disk are tables of
 * fields.
 */
export interface Field<T> {
  /** @throws CodecError for a value that `read` would not return */
  write(writer: ByteWriter, value: T): void
  /** @throws CodecError, and nothing else, for malformed bytes */
  read(reader: ByteReader): T
}

/** Stands in for a field's value in a layout. */
export type Reading = <T>(field: Field<T>) => T

/**
 * An object literal with `read(field)` for each value, in byte order. This decodes as fast as hand-written code; a
 * table of field names takes five times as long.
 *
 * @example
 * const ack = record<Ack>((read) => ({ kind: 'ack', txid: read(txidField), branches: read(branchIds) }))
 */
export type Layout<T> = (read: Reading) => T

export const u8: Field<number> = { write: (writer, value) => writer.u8(value), read: (reader) => reader.u8() }
export const u16: Field<number> = { write: (writer, value) => writer.u16(value), read: (reader) => reader.u16() }
export const u32: Field<number> = { write: (writer, value) => writer.u32(value), read: (reader) => reader.u32() }
/** A whole number from 0 to 2^53 - 1, in eight bytes. */
export const u53: Field<number> = { write: (writer, value) => writer.u53(value), read: (reader) => reader.u53() }
/** A u16 length in bytes, then UTF-8. */
export const text: Field<string> = { write: (writer, value) => writer.text(value), read: (reader) => reader.text() }
/** A string that many messages repeat, such as a participant's name. */
export const nameField: Field<string> = { write: text.write, read: (reader) => reader.name() }
/** A u32 length, then the bytes. Reading returns a view of the input. */
export const bytes: Field<Uint8Array> = {
  write: (writer, value) => writer.bytes(value),
  read: (reader) => reader.bytes(),
}

export const flag: Field<boolean> = {
  write: (writer, value) => writer.u8(value ? 1 : 0),
  read: (reader) => {
    const value = reader.u8()
    if (value > 1) throw new CodecError(`a flag is 0 or 1, not ${value}`)
    return value === 1
  },
}

export const txidField: Field<Txid> = {
  write: (writer, txid) => {
    const at = writer.reserve(16)
    txidToBytes(txid, writer.target, at)
  },
  read: (reader) => {
    const at = reader.take(16)
    const { buffer } = reader
    // RFC 9562 §4.1, §4.2: version 7 in byte 6, variant 10 in byte 8.
    if (buffer[at + 6]! >> 4 !== 7 || buffer[at + 8]! >> 6 !== 2) throw new CodecError('a txid that is not a UUIDv7')
    return txidFromBytes(buffer, at)
  },
}

export const branchIdField: Field<BranchId> = {
  write: (writer, branch) => writer.u8(checkedBranch(branch)),
  read: (reader) => checkedBranch(reader.u8()),
}

export const issuerField = u32 as Field<IssuerId>

export const nodeIdField: Field<NodeId> = {
  write: (writer, node) => writer.u16(node),
  read: (reader) => {
    const value = reader.u16()
    if (value === 0) throw new CodecError('node id 0; node ids begin at 1')
    return value as NodeId
  },
}

export const clusterIdField: Field<ClusterId> = {
  write: (writer, cluster) => writer.text(cluster),
  read: (reader) => {
    const value = reader.name()
    try {
      return parseClusterId(value)
    } catch (error) {
      if (!(error instanceof MalformedIdError)) throw error
      throw new CodecError(`a malformed cluster id: ${error.message}`, { cause: error })
    }
  },
}

/** One of a few values, as its index in `values`. The index is in files and on the wire, so only append. */
export function enumField<T>(values: readonly T[], what: string): Field<T> {
  return {
    write: (writer, value) => {
      const index = values.indexOf(value)
      if (index < 0) throw new CodecError(`${what} ${String(value)} is none of ${values.join(', ')}`)
      writer.u8(index)
    },
    read: (reader) => {
      const index = reader.u8()
      if (index >= values.length) {
        throw new CodecError(`${what} ${index} is unknown; the highest known is ${values.length - 1}`)
      }
      return values[index]!
    },
  }
}

/** A flag, and then the value if there is one. */
export function optional<T>(field: Field<T>): Field<T | undefined> {
  return {
    write: (writer, value) => {
      flag.write(writer, value !== undefined)
      if (value !== undefined) field.write(writer, value)
    },
    read: (reader) => (flag.read(reader) ? field.read(reader) : undefined),
  }
}

/** A count, followed by the items. @param max the limit of the count */
export function list<T>(count: Field<number>, item: Field<T>, max = Number.POSITIVE_INFINITY): Field<readonly T[]> {
  const check = (length: number): void => {
    if (length > max) throw new CodecError(`a list of ${length}; at most ${max} are allowed`)
  }
  return {
    write: (writer, items) => {
      check(items.length)
      count.write(writer, items.length)
      for (const each of items) item.write(writer, each)
    },
    read: (reader) => {
      const length = count.read(reader)
      check(length)
      // No memory is allocated for the announced count. If it is wrong, the reader reaches the end and throws.
      const items: T[] = []
      for (let i = 0; i < length; i++) items.push(item.read(reader))
      return items
    },
  }
}

export function record<T extends object>(layout: Layout<T>): Field<T> {
  // Values that are not fields, such as a `kind`, take no bytes.
  const fields = layout((field) => field as never)
  const written = (Object.entries(fields) as [keyof T, unknown][]).filter(([, field]) => isField(field))
  const names = written.map(([name]) => name)
  const all = written.map(([, field]) => field as Field<T[keyof T]>)
  return {
    write: (writer, value) => {
      for (let i = 0; i < names.length; i++) all[i]!.write(writer, value[names[i]!])
    },
    read: (reader) => layout((field) => field.read(reader)),
  }
}

function isField(value: unknown): value is Field<unknown> {
  return typeof (value as Partial<Field<unknown>> | undefined)?.read === 'function'
}

/** The member of a union with this kind. */
type OfKind<T, Kind> = T extends { readonly kind: infer Own } ? (Kind extends Own ? T : never) : never

/** For each kind its number and its layout. */
export type Variants<T extends { readonly kind: string }> = {
  readonly [Kind in T['kind']]: readonly [number, Layout<OfKind<T, Kind>>]
}

/** A tagged union: one byte for the kind, then its fields. */
export function variants<T extends { readonly kind: string }>(what: string, kinds: Variants<T>): Field<T> {
  const byNumber: (Field<T> | undefined)[] = []
  const byKind = new Map<string, readonly [number, Field<T>]>()
  for (const [kind, [number, layout]] of Object.entries<readonly [number, Layout<T>]>(kinds)) {
    const field = record(layout)
    byNumber[number] = field
    byKind.set(kind, [number, field])
  }
  return {
    write: (writer, value) => {
      const [number, field] = byKind.get(value.kind)!
      writer.u8(number)
      field.write(writer, value)
    },
    read: (reader) => {
      const number = reader.u8()
      const field = byNumber[number]
      if (field === undefined) throw new CodecError(`a ${what} of unknown kind ${number}`)
      return field.read(reader)
    },
  }
}

/** `field` with a check of what is written and read. @param check throws CodecError */
export function checked<T>(field: Field<T>, check: (value: T) => void): Field<T> {
  return {
    write: (writer, value) => {
      check(value)
      field.write(writer, value)
    },
    read: (reader) => {
      const value = field.read(reader)
      check(value)
      return value
    },
  }
}

/** Prefixes `field` with a format version byte. */
export function inFormat<T>(format: number, field: Field<T>): Field<T> {
  return {
    write: (writer, value) => {
      writer.u8(format)
      field.write(writer, value)
    },
    read: (reader) => {
      const found = reader.u8()
      if (found !== format) throw new CodecError(`it has format ${found}, but this release needs format ${format}`)
      return field.read(reader)
    },
  }
}

/** Encodes one value into a new buffer. */
export function encodeField<T>(field: Field<T>, value: T): Buffer {
  const writer = new ByteWriter()
  field.write(writer, value)
  return writer.finish()
}

/** Decodes exactly one value. @throws CodecError for malformed or trailing bytes */
export function decodeField<T>(field: Pick<Field<T>, 'read'>, bytes: Uint8Array): T {
  const reader = new ByteReader(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength))
  const value = field.read(reader)
  reader.finish()
  return value
}

function checkedBranch(branch: number): BranchId {
  if (!Number.isInteger(branch) || branch < 0 || branch >= BRANCHES_MAX) {
    throw new CodecError(`branch id ${branch}; ids go from 0 to ${BRANCHES_MAX - 1}`)
  }
  return branch as BranchId
}
