import { ByteReader, ByteWriter, CodecError, type Field } from '../../base/index.ts'
import { FrameTooLargeError } from './errors.ts'
import { FRAME_BODY_BYTES_MAX, FRAME_HEADER_BYTES, FrameKind } from './frame.ts'
import { LAYOUTS } from './layouts.ts'
import type { Message } from './messages.ts'

/** The layouts by the numbers of their frames. */
const BY_NUMBER: (Field<Message> | undefined)[] = []
for (const kind of Object.keys(LAYOUTS) as Message['kind'][]) BY_NUMBER[FrameKind[kind]] = layoutOf(kind)

/**
 * Appends `message` to `into` as one frame.
 *
 * @throws FrameTooLargeError when its body exceeds FRAME_BODY_BYTES_MAX, and CodecError when a value does not fit its
 * field. Then the bytes after the previous `into.length` are invalid and must not be sent.
 */
export function encodeFrame(message: Message, into: ByteWriter): void {
  const start = into.reserve(FRAME_HEADER_BYTES)
  into.target[start + 4] = FrameKind[message.kind]
  layoutOf(message.kind).write(into, message)
  const bodyBytes = into.length - start - FRAME_HEADER_BYTES
  if (bodyBytes > FRAME_BODY_BYTES_MAX) {
    throw new FrameTooLargeError(
      `a ${message.kind} message of ${bodyBytes} bytes exceeds the ${FRAME_BODY_BYTES_MAX} of a frame; nothing was sent; send less at a time`,
    )
  }
  into.patchU32(start, bodyBytes + 1)
}

/** One frame in a buffer of its own. */
export function encodeSingleFrame(message: Message): Buffer {
  const writer = new ByteWriter()
  encodeFrame(message, writer)
  return writer.finish()
}

/**
 * Decodes the frame that fills `buffer` from `start` (its length field) to `end`. Byte fields of the result are views
 * of `buffer`, so the caller must not reuse it.
 *
 * @throws CodecError, and nothing else, unless every byte of the frame is valid
 */
export function decodeFrame(buffer: Buffer, start: number, end: number): Message {
  const reader = new ByteReader(buffer, start, end)
  const length = reader.u32()
  if (length !== reader.remaining) {
    throw new CodecError(`the frame says ${length} bytes and has ${reader.remaining}`)
  }
  const kind = reader.u8()
  const layout = BY_NUMBER[kind]
  if (layout === undefined) throw new CodecError(`a frame of unknown kind 0x${kind.toString(16)}`)
  const message = layout.read(reader)
  reader.finish()
  return message
}

function layoutOf(kind: Message['kind']): Field<Message> {
  return LAYOUTS[kind] as Field<Message>
}
