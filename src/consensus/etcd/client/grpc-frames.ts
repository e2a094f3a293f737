import { GrpcError, GrpcStatus } from './grpc-error.ts'

// gRPC over HTTP/2 puts five bytes before each message: 0 for "not compressed", and the length as u32.
const HEAD_BYTES = 5

/**
 * Refuses to buffer more than this. etcd's own limit of a response is that of its requests, times the keys of a page.
 */
const MESSAGE_BYTES_MAX = 256 * 1024 * 1024

export function frame(message: Uint8Array): Buffer {
  const framed = Buffer.allocUnsafe(HEAD_BYTES + message.length)
  framed[0] = 0
  framed.writeUInt32BE(message.length, 1)
  framed.set(message, HEAD_BYTES)
  return framed
}

/** Splits a byte stream into messages. */
export class FrameDecoder {
  #pieces: Buffer[] = []
  #length = 0

  /** Adds received bytes; returns the messages that are complete now. @throws GrpcError for what gRPC does not allow */
  push(bytes: Buffer): readonly Buffer[] {
    this.#pieces.push(bytes)
    this.#length += bytes.length
    const messages: Buffer[] = []
    for (let message = this.#take(); message !== undefined; message = this.#take()) messages.push(message)
    return messages
  }

  #take(): Buffer | undefined {
    if (this.#length < HEAD_BYTES) return undefined
    if (this.#pieces[0]!.length < HEAD_BYTES) this.#join()
    const head = this.#pieces[0]!
    const length = head.readUInt32BE(1)
    if (head[0] !== 0 || length > MESSAGE_BYTES_MAX) {
      throw new GrpcError(GrpcStatus.unavailable, 'the response is not from etcd: is this its client port?')
    }
    if (this.#length < HEAD_BYTES + length) return undefined
    const all = this.#join()
    const end = HEAD_BYTES + length
    this.#pieces = all.length === end ? [] : [all.subarray(end)]
    this.#length -= end
    return all.subarray(HEAD_BYTES, end)
  }

  #join(): Buffer {
    const all = this.#pieces.length === 1 ? this.#pieces[0]! : Buffer.concat(this.#pieces, this.#length)
    this.#pieces = [all]
    return all
  }
}
