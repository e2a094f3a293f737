import { crc32 } from 'node:zlib'
import { assert, CodecError } from '../../base/index.ts'
import {
  CHUNK_BYTES_MAX,
  CHUNK_HEAD_BYTES,
  chunkCrc,
  decodeFooter,
  decodeHeader,
  decodeHeaderHead,
  FOOTER_BYTES,
  HEADER_HEAD_BYTES,
  type SnapshotHeader,
  snapshotIdOf,
} from './snapshot-format.ts'

type FileSection = 'headerHead' | 'header' | 'chunkHead' | 'chunk' | 'footer' | 'end'

/**
 * The reason why bytes are not a valid snapshot. `otherVersion`: another version of this software may be able to read
 * them.
 */
export interface SnapshotFault {
  readonly kind: 'damaged' | 'otherVersion'
  /** The offset at which the bad part begins. */
  readonly offset: number
  readonly what: string
}

/**
 * Parses a snapshot from pieces of any size. Each part is checked before any of its content is passed on. The parser
 * keeps at most one part in memory, whatever lengths the bytes claim.
 *
 * After the first fault it stops: everything before `goodBytes` is valid, the rest is unknown.
 *
 * @example
 * const parser = new SnapshotParser((content) => restore.add(content))
 * await readPieces(disk, path, (piece) => parser.push(piece))
 * if (!parser.isWhole) throw …(parser.fault)
 */
export class SnapshotParser {
  readonly #onContent: (content: Buffer) => void
  #part: FileSection = 'headerHead'
  #wanted = HEADER_HEAD_BYTES
  #pending: Buffer[] = []
  #pendingBytes = 0
  #goodBytes = 0
  #header: SnapshotHeader | undefined
  #headerCrc = 0
  #chunks = 0
  #contentBytes = 0
  #total = 0
  #id: number | undefined
  #fault: SnapshotFault | undefined

  /** @param onContent gets the checked content in order, piece by piece; each piece is a view, so copy it to keep it */
  constructor(onContent: (content: Buffer) => void = () => {}) {
    this.#onContent = onContent
  }

  get header(): SnapshotHeader | undefined {
    return this.#header
  }

  /** True when everything up to and including the footer was read and is valid. */
  get isWhole(): boolean {
    return this.#part === 'end' && this.#fault === undefined
  }

  get fault(): SnapshotFault | undefined {
    return this.#fault
  }

  /** The end of the last valid part. */
  get goodBytes(): number {
    return this.#goodBytes
  }

  /** Defined once the snapshot is complete. */
  get snapshotId(): number | undefined {
    return this.#id
  }

  /** Parses the next bytes. Errors thrown by `onContent` pass through. */
  push(bytes: Buffer): void {
    for (let at = 0; at < bytes.length && this.#fault === undefined;) {
      if (this.#part === 'end') return this.#fail('bytes follow its footer')
      const end = Math.min(bytes.length, at + this.#wanted - this.#pendingBytes)
      this.#pending.push(bytes.subarray(at, end))
      this.#pendingBytes += end - at
      at = end
      if (this.#pendingBytes === this.#wanted) this.#take()
    }
  }

  /** Ends the input. Returns the fault, which may be that the snapshot is incomplete. */
  end(): SnapshotFault | undefined {
    if (this.#fault === undefined && this.#part !== 'end') this.#fail('it ends early')
    return this.#fault
  }

  /** Drops the bytes after `goodBytes`; the caller will push them again. */
  rewind(): void {
    assert(this.#part !== 'end' || this.#fault === undefined, 'bytes after the footer cannot be replaced')
    this.#fault = undefined
    this.#pending = []
    this.#pendingBytes = 0
    if (this.#part === 'header') this.#expect('headerHead', HEADER_HEAD_BYTES)
    else if (this.#part === 'chunk' || this.#part === 'footer') this.#expect('chunkHead', CHUNK_HEAD_BYTES)
  }

  /** Parses a complete part. The bytes of a part's head are kept, because they are checked together with the part. */
  #take(): void {
    const bytes = this.#pending.length === 1 ? this.#pending[0]! : Buffer.concat(this.#pending)
    this.#pending = [bytes]
    const part = this.#part
    try {
      this.#parse(bytes)
    } catch (error) {
      if (!(error instanceof CodecError)) throw error
      return this.#fail(error.message)
    }
    if (part === 'chunk') this.#onContent(bytes.subarray(CHUNK_HEAD_BYTES))
  }

  /** @throws CodecError */
  #parse(bytes: Buffer): void {
    switch (this.#part) {
      case 'headerHead':
        return this.#takeHeaderHead(bytes)
      case 'header':
        return this.#takeHeader(bytes)
      case 'chunkHead':
        return this.#takeChunkHead(bytes)
      case 'chunk':
        return this.#takeChunk(bytes)
      default:
        return this.#takeFooter(bytes)
    }
  }

  #takeHeaderHead(bytes: Buffer): void {
    const head = decodeHeaderHead(bytes)
    if (head.kind === 'otherVersion') {
      this.#fault = { kind: 'otherVersion', offset: 0, what: `it is of version ${head.version}` }
      return
    }
    this.#expect('header', HEADER_HEAD_BYTES + head.bodyBytes + 4)
  }

  #takeHeader(bytes: Buffer): void {
    const { header, crc } = decodeHeader(bytes)
    this.#header = header
    this.#headerCrc = crc
    this.#done(bytes)
    this.#expect('chunkHead', CHUNK_HEAD_BYTES)
  }

  #takeChunkHead(bytes: Buffer): void {
    const length = bytes.readUInt32BE(0)
    if (length === 0) return this.#expect('footer', FOOTER_BYTES)
    if (length > CHUNK_BYTES_MAX) throw new CodecError(`a chunk claims ${length} bytes`)
    this.#expect('chunk', CHUNK_HEAD_BYTES + length)
  }

  #takeChunk(bytes: Buffer): void {
    const content = bytes.subarray(CHUNK_HEAD_BYTES)
    const crc = chunkCrc(content, this.#headerCrc, this.#chunks)
    if (crc !== bytes.readUInt32BE(4)) throw new CodecError(`the checksum of chunk ${this.#chunks} is wrong`)
    this.#chunks++
    this.#contentBytes += content.length
    this.#done(bytes)
    this.#expect('chunkHead', CHUNK_HEAD_BYTES)
  }

  #takeFooter(bytes: Buffer): void {
    const footer = decodeFooter(bytes)
    if (footer.chunks !== this.#chunks || footer.bytes !== this.#contentBytes || footer.total !== this.#total) {
      throw new CodecError('its footer does not match its content')
    }
    this.#done(bytes)
    this.#id = snapshotIdOf(footer.total, this.#goodBytes)
    this.#expect('end', 0)
  }

  #done(bytes: Buffer): void {
    this.#goodBytes += bytes.length
    if (this.#part !== 'footer') this.#total = crc32(bytes, this.#total)
    this.#pending = []
    this.#pendingBytes = 0
  }

  #expect(part: FileSection, wanted: number): void {
    this.#part = part
    this.#wanted = wanted
  }

  #fail(what: string): void {
    this.#fault = { kind: 'damaged', offset: this.#goodBytes, what }
    this.#pending = []
    this.#pendingBytes = 0
  }
}
