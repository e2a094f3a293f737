import { CodecError } from '../../../base/index.ts'

const VARINT = 0
const FIXED64 = 1
const LENGTH_DELIMITED = 2
const FIXED32 = 5

/** A varint of 64 bits has at most this many bytes. */
const VARINT_BYTES_MAX = 10

/**
 * Writes the part of Protocol Buffers (proto3) that etcd's requests use. Numbers must be whole, from 0 to 2^53 - 1.
 *
 * @example
 * const bytes = new ProtoWriter().bytes(1, 'key').int(3, 10).finish()
 */
export class ProtoWriter {
  readonly #pieces: Uint8Array[] = []
  #length = 0

  /** An int64, uint64, enum or bool. Unlike most encoders this one also writes 0, which a `oneof` needs. */
  int(field: number, value: number | boolean): this {
    this.#add(varint(field * 8 + VARINT))
    this.#add(varint(Number(value)))
    return this
  }

  /** A string or bytes. The writer keeps the array: do not change it afterwards. */
  bytes(field: number, value: Uint8Array | string): this {
    const bytes = typeof value === 'string' ? Buffer.from(value) : value
    this.#add(varint(field * 8 + LENGTH_DELIMITED))
    this.#add(varint(bytes.length))
    this.#add(bytes)
    return this
  }

  message(field: number, message: ProtoWriter): this {
    this.#add(varint(field * 8 + LENGTH_DELIMITED))
    this.#add(varint(message.#length))
    for (const piece of message.#pieces) this.#add(piece)
    return this
  }

  finish(): Buffer {
    return Buffer.concat(this.#pieces, this.#length)
  }

  #add(piece: Uint8Array): void {
    this.#pieces.push(piece)
    this.#length += piece.length
  }
}

function varint(value: number): Uint8Array {
  const bytes: number[] = []
  let rest = value
  while (rest >= 0x80) {
    bytes.push((rest % 0x80) | 0x80)
    rest = Math.floor(rest / 0x80)
  }
  bytes.push(rest)
  return Uint8Array.from(bytes)
}

/** The fields of one message. Unknown fields are skipped, as Protocol Buffers demand. */
export class ProtoReader {
  readonly #ints = new Map<number, number>()
  readonly #blobs = new Map<number, Buffer[]>()

  /** @throws CodecError for a malformed message */
  constructor(bytes: Buffer) {
    let at = 0
    const next = (): number => {
      let value = 0
      for (let i = 0; i < VARINT_BYTES_MAX; i++) {
        const byte = bytes[at++]
        if (byte === undefined) throw new CodecError('a message of etcd ends early')
        value += (byte & 0x7f) * 2 ** (7 * i)
        if (byte < 0x80) return value
      }
      throw new CodecError('a number in a message of etcd is too long')
    }
    while (at < bytes.length) {
      const tag = next()
      const field = Math.floor(tag / 8)
      const kind = tag % 8
      if (kind === VARINT) this.#ints.set(field, next())
      else if (kind === LENGTH_DELIMITED) {
        const length = next()
        if (length > bytes.length - at) throw new CodecError('a field in a message of etcd ends early')
        const blobs = this.#blobs.get(field)
        const blob = bytes.subarray(at, at + length)
        if (blobs === undefined) this.#blobs.set(field, [blob])
        else blobs.push(blob)
        at += length
      } else if (kind === FIXED64) at += 8
      else if (kind === FIXED32) at += 4
      else throw new CodecError(`a message of etcd has a field of the unknown kind ${kind}`)
    }
  }

  /** 0 when the field is absent. Above 2^53 it is rounded; no field that Concordat reads is that large. */
  int(field: number): number {
    return this.#ints.get(field) ?? 0
  }

  flag(field: number): boolean {
    return this.int(field) !== 0
  }

  /** Empty when the field is absent. A view of the message. */
  bytes(field: number): Buffer {
    return this.#blobs.get(field)?.at(-1) ?? EMPTY
  }

  text(field: number): string {
    return this.bytes(field).toString()
  }

  strings(field: number): readonly string[] {
    return (this.#blobs.get(field) ?? []).map(String)
  }

  message(field: number): ProtoReader {
    return new ProtoReader(this.bytes(field))
  }

  messages(field: number): readonly ProtoReader[] {
    return (this.#blobs.get(field) ?? []).map((blob) => new ProtoReader(blob))
  }
}

const EMPTY = Buffer.alloc(0)
