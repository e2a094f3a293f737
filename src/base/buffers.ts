/**
 * Copies the parts into one buffer of exactly their size, unless they already share a buffer and fill at least half of
 * it.
 *
 * Use it for long-lived bytes. A view keeps its whole buffer alive, such as a 64 KiB chunk from the network or Node's 8
 * KiB pool for small buffers, so an entry of 60 bytes could cost a hundred times as much memory.
 */
export function packed<Bytes extends Uint8Array>(parts: readonly Bytes[]): readonly Bytes[] {
  const [first] = parts
  if (first === undefined) return parts
  let bytes = 0
  let isShared = true
  for (const part of parts) {
    bytes += part.length
    isShared &&= part.buffer === first.buffer
  }
  if (isShared && 2 * bytes >= first.buffer.byteLength) return parts
  const whole = Buffer.allocUnsafeSlow(bytes)
  let at = 0
  return parts.map((part) => {
    const begin = at
    at += part.length
    whole.set(part, begin)
    return whole.subarray(begin, at) as Uint8Array as Bytes
  })
}

/** Reads a stream to its end. Undefined if it is longer than `bytesMax`: then the rest is not read. */
export async function readAtMost(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  bytesMax: number,
): Promise<Buffer | undefined> {
  const all: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of chunks) {
    bytes += chunk.length
    if (bytes > bytesMax) return undefined
    all.push(chunk)
  }
  return Buffer.concat(all)
}
