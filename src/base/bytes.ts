import { ConcordatError } from './errors.ts'

/** Malformed bytes from outside. They were not used. */
export class CodecError extends ConcordatError {
  readonly code = 'CODEC_MALFORMED'
}

/** Strings up to this length are written character by character. */
const SHORT_TEXT_MAX = 96

/** Interned names, indexed by a hash of their bytes. Only ASCII, so that each character equals its byte. */
const knownNames = new Array<string>(256).fill('')

/** Writes big-endian values into a growing buffer. */
export class ByteWriter {
  #buffer: Buffer
  #length = 0

  constructor(capacity = 256) {
    this.#buffer = Buffer.allocUnsafe(capacity)
  }

  /** Bytes written so far. */
  get length(): number {
    return this.#length
  }

  /** Makes room for `size` more bytes and returns the offset at which they begin. */
  reserve(size: number): number {
    const at = this.#length
    const needed = at + size
    if (needed > this.#buffer.length) {
      const grown = Buffer.allocUnsafe(Math.max(needed, this.#buffer.length * 2))
      this.#buffer.copy(grown, 0, 0, at)
      this.#buffer = grown
    }
    this.#length = needed
    return at
  }

  u8(value: number): void {
    const at = this.reserve(1)
    this.#buffer[at] = value
  }

  u16(value: number): void {
    const at = this.reserve(2)
    this.#buffer.writeUInt16BE(value, at)
  }

  u32(value: number): void {
    const at = this.reserve(4)
    this.#buffer.writeUInt32BE(value, at)
  }

  /** A whole number from 0 to 2^53 - 1, in eight bytes. */
  u53(value: number): void {
    const at = this.reserve(8)
    this.#buffer.writeUInt32BE(Math.floor(value / 2 ** 32), at)
    this.#buffer.writeUInt32BE(value >>> 0, at + 4)
  }

  /** Raw bytes without a length. */
  raw(bytes: Uint8Array): void {
    const at = this.reserve(bytes.length)
    this.#buffer.set(bytes, at)
  }

  /** A u32 length, then the bytes. */
  bytes(bytes: Uint8Array): void {
    this.u32(bytes.length)
    this.raw(bytes)
  }

  /** A u16 length in bytes, then UTF-8. */
  text(text: string): void {
    const at = this.reserve(2)
    const size = this.utf8(text)
    if (size > 0xffff) {
      this.#length = at
      throw new CodecError(`a string of ${size} bytes does not fit in a field of at most 65535`)
    }
    this.#buffer.writeUInt16BE(size, at)
  }

  /** UTF-8 without a length. @returns the number of bytes */
  utf8(text: string): number {
    if (text.length <= SHORT_TEXT_MAX && this.#ascii(text)) return text.length
    const at = this.reserve(Buffer.byteLength(text))
    return this.#buffer.write(text, at)
  }

  /** Fast path for short ASCII strings such as names: a loop is several times faster than Buffer's functions. */
  #ascii(text: string): boolean {
    const at = this.reserve(text.length)
    const buffer = this.#buffer
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i)
      if (code > 0x7f) {
        this.#length = at
        return false
      }
      buffer[at + i] = code
    }
    return true
  }

  /** Overwrites the u32 at `at`, for a length that is known only later. */
  patchU32(at: number, value: number): void {
    this.#buffer.writeUInt32BE(value, at)
  }

  /** The underlying buffer, to fill reserved bytes. Valid until the next write. */
  get target(): Buffer {
    return this.#buffer
  }

  /** The written bytes. They share memory with the writer, so call this last. */
  finish(): Buffer {
    return this.#buffer.subarray(0, this.#length)
  }
}

/** Reads the format of ByteWriter. Checks every read against the end, so malformed input throws only CodecError. */
export class ByteReader {
  readonly buffer: Buffer
  readonly end: number
  #at: number

  constructor(buffer: Buffer, start = 0, end = buffer.length) {
    this.buffer = buffer
    this.#at = start
    this.end = end
  }

  /** The offset of the next read. */
  get offset(): number {
    return this.#at
  }

  get remaining(): number {
    return this.end - this.#at
  }

  /** Skips `size` bytes and returns their offset. @throws CodecError if fewer are left */
  take(size: number): number {
    const at = this.#at
    if (size > this.end - at)
      throw new CodecError(`the message ends early: ${size} more bytes expected, ${this.end - at} left`)
    this.#at = at + size
    return at
  }

  u8(): number {
    return this.buffer[this.take(1)]!
  }

  u16(): number {
    return this.buffer.readUInt16BE(this.take(2))
  }

  u32(): number {
    return this.buffer.readUInt32BE(this.take(4))
  }

  u53(): number {
    const at = this.take(8)
    const high = this.buffer.readUInt32BE(at)
    if (high > 0x1fffff) throw new CodecError('a whole number above 2^53 - 1')
    return high * 2 ** 32 + this.buffer.readUInt32BE(at + 4)
  }

  /** A view of the next `size` bytes; it shares memory with the input. */
  raw(size: number): Buffer {
    const at = this.take(size)
    return this.buffer.subarray(at, at + size)
  }

  bytes(): Buffer {
    return this.raw(this.u32())
  }

  text(): string {
    const size = this.u16()
    const at = this.take(size)
    return this.buffer.toString('utf8', at, at + size)
  }

  /** Like `text`, but interns the string. For the few values that recur, such as participant names. */
  name(): string {
    const { buffer } = this
    const size = this.u16()
    const at = this.take(size)
    if (size === 0 || size > SHORT_TEXT_MAX) return buffer.toString('utf8', at, at + size)
    const slot = (size + 7 * buffer[at]! + 31 * buffer[at + size - 1]!) % knownNames.length
    const known = knownNames[slot]!
    let isKnown = known.length === size
    for (let i = 0; isKnown && i < size; i++) isKnown = known.charCodeAt(i) === buffer[at + i]
    if (isKnown) return known
    const name = buffer.toString('utf8', at, at + size)
    if (Buffer.byteLength(name) === name.length) knownNames[slot] = name
    return name
  }

  /** Checks that all bytes were read. @throws CodecError otherwise */
  finish(): void {
    if (this.#at !== this.end)
      throw new CodecError(`${this.end - this.#at} bytes are left over at the end of the message`)
  }
}
