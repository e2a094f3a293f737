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
