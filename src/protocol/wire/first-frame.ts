import { ByteReader, type Clock, CodecError, toError } from '../../base/index.ts'
import { decodeFrame } from './codec.ts'
import {
  ConnectionClosedError,
  ConnectTimeoutError,
  HandshakeRejectedError,
  ProtocolError,
  RejectionCode,
  TlsFailedError,
} from './errors.ts'
import { FRAME_HEADER_BYTES, FrameKind, HANDSHAKE_BODY_BYTES_MAX, MAGIC } from './frame.ts'
import { FrameReader, frameKindAt } from './frame-reader.ts'
import { version } from './handshake-codec.ts'
import { type Message, PROTOCOL_MAJOR, PROTOCOL_MINOR } from './messages.ts'
import type { ByteStream } from './network.ts'

export interface FirstFrameOptions {
  readonly stream: ByteStream
  readonly clock: Clock
  readonly timeoutMs: number
  /** The allowed kinds of the first frame. */
  readonly kinds: readonly number[]
  /**
   * Called with the frame. `reader` contains the bytes after it and must be used for the rest of the stream;
   * `stream.receive` must be called now.
   */
  readonly onMessage: (message: Message, reader: FrameReader) => void
  /** Called when no valid frame arrived. The stream is still open if the error must be answered. */
  readonly onFailure: (error: Error) => void
}

/** Waits for the first frame of a connection, and limits the time and memory that an unknown party can use. */
export function awaitFirstFrame(options: FirstFrameOptions): { cancel(): void } {
  const { stream, clock, kinds } = options
  const reader = new FrameReader(HANDSHAKE_BODY_BYTES_MAX)
  let opening: Buffer = Buffer.alloc(0)
  let done = false
  const timer = clock.after(options.timeoutMs, () => fail(handshakeTimeout(options.timeoutMs)))
  const finish = () => {
    done = true
    clock.cancel(timer)
  }
  const fail = (error: Error) => {
    if (done) return
    finish()
    options.onFailure(error)
  }
  const onData = (chunk: Buffer) => {
    if (done) return
    if (opening.length < OPENING_BYTES) {
      opening = Buffer.concat([opening, chunk.subarray(0, 16)])
      const otherProtocol = detectOtherProtocol(opening, kinds)
      if (otherProtocol !== undefined) return fail(otherProtocol)
    }
    const message = readFirst(reader, chunk)
    if (message === undefined) return
    if (message instanceof Error) return fail(message)
    finish()
    options.onMessage(message, reader)
  }
  stream.receive({ onData, onClose: (error) => fail(closedEarly(error, stream)) })
  return { cancel: finish }
}

function readFirst(reader: FrameReader, chunk: Buffer): Message | Error | undefined {
  try {
    reader.push(chunk)
    if (!reader.next()) return undefined
    return unsupportedVersion(reader) ?? decodeFrame(reader.buffer, reader.start, reader.end)
  } catch (error) {
    if (error instanceof ProtocolError) return error
    if (!(error instanceof CodecError)) throw error
    return new ProtocolError(`the handshake cannot be read: ${error.message}; the connection is closed`, {
      cause: error,
    })
  }
}

/** Another version may have a different layout, so only the frozen head is read. Either side may show the message. */
function unsupportedVersion(reader: FrameReader): Error | undefined {
  if (frameKindAt(reader.buffer, reader.start) === FrameKind.rejected) return undefined
  const theirs = version.read(new ByteReader(reader.buffer, reader.start + FRAME_HEADER_BYTES, reader.end))
  const isSameMajor = theirs.protocolMajor === PROTOCOL_MAJOR
  if (isSameMajor && theirs.protocolMinor >= PROTOCOL_MINOR) return undefined
  const advice = isSameMajor
    ? 'upgrade the older side to release 0.5.0 before any process runs a later release'
    : 'run releases with the same major'
  return new HandshakeRejectedError(
    RejectionCode.protocolVersion,
    `one side speaks protocol ${theirs.protocolMajor}.${theirs.protocolMinor}, and the other ${PROTOCOL_MAJOR}.${PROTOCOL_MINOR}; ${advice}`,
  )
}

function handshakeTimeout(timeoutMs: number): Error {
  return new ConnectTimeoutError(`no handshake within ${timeoutMs} ms; the connection is closed`)
}

function closedEarly(error: Error | undefined, { certificate }: ByteStream): Error {
  if (error instanceof TlsFailedError) return error
  const how = error === undefined ? '' : `: ${toError(error).message}`
  // In TLS 1.3 a listener verifies the dialer's certificate only after the dialer's handshake has succeeded.
  const question = certificate === undefined ? 'does it speak TLS on this port' : 'does its `ca` trust our certificate'
  return new ConnectionClosedError(
    `the other side closed the connection before the handshake was done${how}; ${question}, or is it stopping?`,
    { cause: error },
  )
}

/** The bytes of a first frame that identify another protocol: header and magic. */
export const OPENING_BYTES = FRAME_HEADER_BYTES + 4

const HTTP = /^(GET|POST|PUT|HEAD|DELETE|OPTIONS|PATCH|CONNECT|TRACE|PRI) ?/
const BANNERS: readonly (readonly [string, string])[] = [
  ['HTTP/', 'an HTTP server answered'],
  ['SSH-', 'the other side speaks SSH'],
]

/**
 * Checks the first bytes of a connection, before their length field is trusted and memory is allocated. Returns
 * undefined while they may still be the expected frame.
 *
 * @param opening the first bytes; at most OPENING_BYTES of them are checked
 * @param kinds the allowed kinds of the first frame
 */
export function detectOtherProtocol(opening: Buffer, kinds: readonly number[]): ProtocolError | undefined {
  if (opening.length === 0 || looksRight(opening, kinds)) return undefined
  return new ProtocolError(
    `${describe(opening)}; only Concordat's protocol is spoken on this port; the connection is closed`,
  )
}

function looksRight(opening: Buffer, kinds: readonly number[]): boolean {
  for (let i = 0; i < Math.min(opening.length, OPENING_BYTES); i++) {
    if (!byteFits(opening, i, kinds)) return false
  }
  return true
}

function byteFits(opening: Buffer, i: number, kinds: readonly number[]): boolean {
  const byte = opening[i]!
  // The length is at most 64 KiB and one byte, so its first byte is 0 and its second at most 1. The rest is checked
  // with the fourth byte.
  if (i < 2) return byte <= i
  if (i === 2) return true
  if (i === 3) {
    const length = opening.readUInt32BE(0)
    return length >= 5 && length <= HANDSHAKE_BODY_BYTES_MAX + 1
  }
  if (i === 4) return kinds.includes(byte)
  return byte === ((MAGIC >>> (8 * (OPENING_BYTES - 1 - i))) & 0xff)
}

function describe(opening: Buffer): string {
  const text = opening.toString('latin1', 0, 16)
  if (HTTP.test(text)) return 'received an HTTP request'
  if (opening[0] === 0x16 && (opening[1] ?? 3) === 3) return 'received a TLS handshake, but TLS is off here'
  if (opening[0] === 0x15 && (opening[1] ?? 3) === 3)
    return 'received a TLS alert: the other side wants TLS and it is off here'
  const banner = BANNERS.find(([start]) => text.startsWith(start))
  if (banner !== undefined) return banner[1]
  return `received unknown bytes (${opening.subarray(0, OPENING_BYTES).toString('hex')})`
}
