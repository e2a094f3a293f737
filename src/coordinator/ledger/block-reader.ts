import { ByteReader, CodecError } from '../../base/index.ts'
import { BLOCK_HEAD_BYTES, BLOCK_PAYLOAD_BYTES_MAX } from './snapshot-format.ts'

const BUFFER_BYTES_MIN = 1024

/** One block of a snapshot. */
export interface ReadBlock {
  readonly type: number
  /** The payload. Valid until the next `push`. */
  readonly reader: ByteReader
}

/**
 * Assembles blocks from bytes that arrive in pieces of any size.
 * Memory is limited to twice the largest block plus one `push`: a block's length is checked before its payload is
 * stored, and the buffer grows with the bytes that have arrived, not with the announced length.
 */
export class BlockReader {
  #buffer = Buffer.alloc(0)
  #start = 0
  #end = 0

  /** Bytes that have arrived but do not form a complete block. */
  get bytesPending(): number {
    return this.#end - this.#start
  }

  push(bytes: Uint8Array): void {
    if (this.#end + bytes.length > this.#buffer.length) this.#makeRoom(bytes.length)
    this.#buffer.set(bytes, this.#end)
    this.#end += bytes.length
  }

  /**
   * The next complete block; undefined until all of it has arrived.
   *
   * @throws CodecError when the type or length is invalid
   */
  next(): ReadBlock | undefined {
    if (this.bytesPending < BLOCK_HEAD_BYTES) return undefined
    const type = this.#buffer[this.#start]!
    const length = this.#buffer.readUInt32BE(this.#start + 1)
    checkHead(type, length)
    const payloadAt = this.#start + BLOCK_HEAD_BYTES
    if (payloadAt + length > this.#end) return undefined
    this.#start = payloadAt + length
    return { type, reader: new ByteReader(this.#buffer, payloadAt, this.#start) }
  }

  /** Doubles the size, so that bytes that arrive one by one are not copied each time. */
  #makeRoom(size: number): void {
    const needed = this.bytesPending + size
    const target =
      needed * 2 <= this.#buffer.length ? this.#buffer : Buffer.allocUnsafeSlow(Math.max(BUFFER_BYTES_MIN, needed * 2))
    this.#buffer.copy(target, 0, this.#start, this.#end)
    this.#buffer = target
    this.#end -= this.#start
    this.#start = 0
  }
}

function checkHead(type: number, length: number): void {
  const bytesMax = BLOCK_PAYLOAD_BYTES_MAX[type]
  if (type === 0 || bytesMax === undefined) throw new CodecError(`a block of unknown type ${type}`)
  if (length > bytesMax) throw new CodecError(`a block of ${length} bytes; one of type ${type} has at most ${bytesMax}`)
}
