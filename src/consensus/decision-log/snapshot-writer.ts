import { crc32 } from 'node:zlib'
import {
  CHUNK_BYTES_MAX,
  CHUNK_HEAD_BYTES,
  chunkCrc,
  encodeChunkHead,
  encodeFooter,
  encodeHeader,
  type SnapshotHeader,
} from './snapshot-format.ts'
import type { TimeSlicer } from './time-slicer.ts'

/** The chunks collected for one write: about 256 KiB. */
const CHUNKS_PER_WRITE = 4

/** The source of the state's pieces: a frozen state machine, or a file. */
export interface PieceSource {
  next(): Uint8Array | undefined | Promise<Uint8Array | undefined>
}

/** Produces the bytes of a snapshot in slices, as the caller takes them. The last piece holds the whole footer. */
export async function* encodeSnapshot(
  header: SnapshotHeader,
  state: PieceSource,
  slices: TimeSlicer,
): AsyncGenerator<Buffer, undefined> {
  const head = encodeHeader(header)
  const headerCrc = head.readUInt32BE(head.length - 4)
  const footer = { chunks: 0, bytes: 0, total: crc32(head) }
  const gathered = [head]
  for await (const chunk of chunksOf(state, slices)) {
    const content = chunk.subarray(CHUNK_HEAD_BYTES)
    encodeChunkHead(chunk, 0, content.length, chunkCrc(content, headerCrc, footer.chunks))
    footer.chunks++
    footer.bytes += content.length
    footer.total = crc32(chunk, footer.total)
    gathered.push(chunk)
    if (footer.chunks % CHUNKS_PER_WRITE === 0) yield Buffer.concat(gathered.splice(0))
  }
  yield Buffer.concat([...gathered, encodeFooter(footer)])
}

/** Cuts the state into chunks, each with space for its head. All but the last one are full. */
async function* chunksOf(state: PieceSource, slices: TimeSlicer): AsyncGenerator<Buffer> {
  let chunk = Buffer.allocUnsafeSlow(CHUNK_HEAD_BYTES + CHUNK_BYTES_MAX)
  let end = CHUNK_HEAD_BYTES
  for (let piece = await state.next(); piece !== undefined; piece = await state.next()) {
    for (let at = 0; at < piece.length;) {
      const part = piece.subarray(at, at + chunk.length - end)
      chunk.set(part, end)
      at += part.length
      end += part.length
      if (end < chunk.length) continue
      yield chunk
      chunk = Buffer.allocUnsafeSlow(chunk.length)
      end = CHUNK_HEAD_BYTES
    }
    await slices.pause()
  }
  if (end > CHUNK_HEAD_BYTES) yield chunk.subarray(0, end)
}
