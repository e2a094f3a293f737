import type { KvValue } from '../constraints/index.ts'
import { KvInvalidError, KvLogMalformedError } from './errors.ts'

/**
 *     0      1
 *     +------+---------+     kind 1: bytes as they are · 2: text in UTF-8 · 3: a number, IEEE 754 in eight bytes
 *     | kind | content |
 *     |  u8  |         |
 *     +------+---------+
 */
const Kind = { bytes: 1, text: 2, number: 3 } as const

/** Encodes a value for storage. @throws KvInvalidError */
export function encodeKvValue(value: KvValue): Buffer {
  if (value instanceof Uint8Array) return Buffer.concat([Buffer.from([Kind.bytes]), value])
  if (typeof value === 'string') {
    if (/\p{Surrogate}/u.test(value)) {
      throw new KvInvalidError('a value is not well-formed text, so nothing was changed; store bytes as a Uint8Array')
    }
    return Buffer.concat([Buffer.from([Kind.text]), Buffer.from(value, 'utf8')])
  }
  if (typeof value !== 'number' || !Number.isFinite(value)) {
    throw new KvInvalidError(`a value is ${String(value)}, so nothing was changed; use text, bytes or a finite number`)
  }
  const bytes = Buffer.alloc(9)
  bytes[0] = Kind.number
  // Stores -0 as 0, because unique rules need equal bytes for equal numbers.
  bytes.writeDoubleBE(value === 0 ? 0 : value, 1)
  return bytes
}

/** Decodes a stored value into its own memory. */
export function decodeKvValue(stored: Buffer): KvValue {
  const kind = stored[0]
  switch (kind) {
    case Kind.bytes:
      return new Uint8Array(stored.subarray(1))
    case Kind.text:
      return stored.toString('utf8', 1)
    case Kind.number:
      if (stored.length !== 9) throw new KvLogMalformedError(`a number of ${stored.length} bytes`)
      return stored.readDoubleBE(1)
    default:
      throw new KvLogMalformedError(`a value of the unknown kind ${String(kind)}`)
  }
}
