// How keys, fingerprints and results are written in a key's row. A change here needs a new `KEY_VERSION`.
import { createHash } from 'node:crypto'
import { types } from 'node:util'
import { describeValue } from '../../base/index.ts'
import { parseNames, type StoredKey } from '../../databases/sql/index.ts'
import { KeyResultError } from '../errors.ts'

const BYTES_MAX = 256 * 1024
const DEPTH_MAX = 100
const LONE_SURROGATE = /\p{Cs}/u
/** No UTF-8 begins with this byte. */
const UTF16_MARK = Uint8Array.of(0xff)

/** SHA-256 of the string's UTF-8, so that no collation or column length can make two strings equal. */
export function digestOf(text: string): string {
  const hash = createHash('sha256')
  // UTF-8 would replace each with U+FFFD.
  return (LONE_SURROGATE.test(text) ? hash.update(UTF16_MARK).update(text, 'utf16le') : hash.update(text)).digest('hex')
}

/** A row lists its scope among its other databases, where 0.5.0 ignores it. No database has such a name. */
export function scopeMarkOf(scope: string): string {
  return `#${digestOf(scope)}`
}

/** @returns no scope for a row of 0.5.0 */
export function parseOthers({ others }: StoredKey): { readonly databases: readonly string[]; readonly scope?: string } {
  const names = parseNames(others)
  return names[0]?.startsWith('#') ? { scope: names[0], databases: names.slice(1) } : { databases: names }
}

/** JSON in which an array begins with a tag that names its type. */
type Tagged = null | boolean | number | string | readonly [string, ...Tagged[]] | { readonly [name: string]: Tagged }

/** @returns base64, never empty @throws KeyResultError if `decodeResult` would return a different value */
export function encodeResult(result: unknown): string {
  // JSON escapes NUL and lone surrogates.
  const bytes = Buffer.from(JSON.stringify(new Encoder().encode(result)))
  if (bytes.length > BYTES_MAX) throw tooLarge()
  return bytes.toString('base64')
}

export function decodeResult(stored: string): unknown {
  return decode(JSON.parse(Buffer.from(stored, 'base64').toString()) as Tagged)
}

class Encoder {
  readonly #path: (string | number)[] = []
  /** A lower bound of the size, so that a huge value is refused before it is copied. */
  #bytes = 0

  encode(value: unknown): Tagged {
    this.#count(typeof value === 'string' ? value.length : 1)
    switch (typeof value) {
      case 'string':
      case 'boolean':
        return value
      case 'number':
        if (Object.is(value, -0)) return ['number', '-0']
        return Number.isFinite(value) ? value : ['number', String(value)]
      case 'bigint':
        return ['bigint', String(value)]
      case 'undefined':
        return ['undefined']
      case 'object':
        return value === null ? null : this.#encodeObject(value)
      default:
        throw this.#refuse(value)
    }
  }

  /** Compares the names of classes, because test runners have their own `Object` and `Array`. */
  #encodeObject(value: object): Tagged {
    const prototype = Object.getPrototypeOf(value) as { readonly constructor?: { readonly name?: string } } | null
    const name = prototype?.constructor?.name
    if (Array.isArray(value) && name === 'Array')
      return ['array', ...Array.from(value, (each, at) => this.#at(at, each))]
    if (types.isDate(value) && name === 'Date') return ['date', String(value.getTime())]
    if (types.isUint8Array(value) && (name === 'Buffer' || name === 'Uint8Array')) {
      this.#count(value.length)
      return [name === 'Buffer' ? 'buffer' : 'bytes', Buffer.from(value).toString('base64')]
    }
    if (prototype !== null && (name !== 'Object' || Object.getPrototypeOf(prototype) !== null))
      throw this.#refuse(value)
    return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, this.#at(key, each)]))
  }

  #at(step: string | number, value: unknown): Tagged {
    if (this.#path.push(step) > DEPTH_MAX)
      throw new KeyResultError(`it has a cycle, or more than ${DEPTH_MAX} levels`, 'return only what the caller needs')
    const tagged = this.encode(value)
    this.#path.pop()
    return tagged
  }

  #count(bytes: number): void {
    this.#bytes += bytes
    if (this.#bytes > BYTES_MAX) throw tooLarge()
  }

  #refuse(value: unknown): Error {
    const path = this.#path.map((step) => (typeof step === 'number' ? `[${step}]` : `.${step}`)).join('')
    const advice =
      'return plain objects and arrays of primitive values, Dates and Buffers, such as { id: order.id } or [...rows]'
    return new KeyResultError(`result${path} is ${describeValue(value)}`, advice)
  }
}

function tooLarge(): Error {
  return new KeyResultError(
    `it has more than ${BYTES_MAX} bytes`,
    'return an id, and read the rest after the transaction',
  )
}

function decode(tagged: Tagged): unknown {
  if (typeof tagged !== 'object' || tagged === null) return tagged
  if (!Array.isArray(tagged))
    return Object.fromEntries(Object.entries(tagged).map(([key, each]) => [key, decode(each)]))
  const [tag, text] = tagged as [string, string]
  return tag === 'array' ? tagged.slice(1).map(decode) : PARSERS[tag]!(text)
}

const PARSERS: Readonly<Record<string, (text: string) => unknown>> = {
  undefined: () => undefined,
  number: Number,
  bigint: BigInt,
  date: (text) => new Date(Number(text)),
  buffer: (text) => Buffer.from(text, 'base64'),
  bytes: (text) => new Uint8Array(Buffer.from(text, 'base64')),
}
