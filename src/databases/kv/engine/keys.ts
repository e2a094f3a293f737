import { type Txid, txidToBytes } from '../../../base/index.ts'
import type { KvValue } from '../constraints/index.ts'
import { rangeSpan, type Span } from '../locks/index.ts'
import { KvInvalidError } from './errors.ts'
import { encodeKvValue } from './values.ts'

/**
 * The format of stored keys. Each character of a stored key is one byte (latin1), so that sorting strings is sorting
 * bytes in memory, in the lock table and in the store.
 *
 *     d <key in UTF-8>                          a user's key
 *     u <prefix in UTF-8> 00 <value as stored>  the key that holds this value, by the unique rule of this prefix
 *     o <txid, 16 bytes>                        the outcome of a transaction; in order of time
 *     w                                         the watermark: outcomes of earlier txids are forgotten
 */
const DATA = 'd'
const UNIQUE = 'u'
const OUTCOME = 'o'
export const WATERMARK_KEY = 'w'

/** Limit of a user's key. */
export const KEY_BYTES_MAX = 1024
/** Limits of a rule's prefix and of a unique value, because an index entry contains both in its key. */
export const PREFIX_BYTES_MAX = 256
export const UNIQUE_VALUE_BYTES_MAX = 1024

/** @throws KvInvalidError unless it is a string of 1 to 1024 bytes */
export function dataKey(key: string): string {
  if (key === '') throw new KvInvalidError('a key is empty, so nothing was changed; use at least one character')
  return DATA + checkedBytes(key, KEY_BYTES_MAX)
}

export function isDataKey(stored: string): boolean {
  return stored.startsWith(DATA)
}

/** A rule's prefix as it is stored. */
export function prefixKey(prefix: string): string {
  return checkedBytes(prefix, PREFIX_BYTES_MAX)
}

export function userKey(stored: string): string {
  return Buffer.from(stored.slice(1), 'latin1').toString('utf8')
}

/** Keys from `from` on, before `to`, that begin with `prefix`. Each bound is optional. */
export interface KeyRange {
  readonly from?: string | undefined
  readonly to?: string | undefined
  readonly prefix?: string | undefined
}

const SCAN_LIMIT_MAX = 10_000

/** @throws KvInvalidError */
export function checkScanLimit(limit: number): void {
  if (Number.isInteger(limit) && limit >= 1 && limit <= SCAN_LIMIT_MAX) return
  throw new KvInvalidError(`limit is ${limit}; use a whole number from 1 to ${SCAN_LIMIT_MAX}`)
}

/** The span of stored keys; undefined if no key can be in it. @throws KvInvalidError */
export function dataSpan({ from = '', to, prefix = '' }: KeyRange): Span | undefined {
  const begin = DATA + checkedBytes(prefix, KEY_BYTES_MAX)
  const lower = DATA + checkedBytes(from, KEY_BYTES_MAX)
  const end = prefixSuccessor(begin)
  const upper = to === undefined ? end : DATA + checkedBytes(to, KEY_BYTES_MAX)
  const [, first] = [begin, lower].sort() as [string, string]
  const [last] = [end, upper].sort() as [string, string]
  return first < last ? rangeSpan(first, last) : undefined
}

/** @throws KvInvalidError when the value is too large to be unique */
export function uniqueKey(prefix: string, value: KvValue): string {
  const stored = encodeKvValue(value)
  if (stored.length > UNIQUE_VALUE_BYTES_MAX) {
    throw new KvInvalidError(
      `a value has ${stored.length} bytes, but the unique rule of ${prefix} allows at most ` +
        `${UNIQUE_VALUE_BYTES_MAX}. Nothing was changed. Store a hash of the value under that prefix instead`,
    )
  }
  return `${UNIQUE}${checkedBytes(prefix, PREFIX_BYTES_MAX)}\0${stored.toString('latin1')}`
}

export function outcomeKey(txid: Txid): string {
  const bytes = Buffer.alloc(16)
  txidToBytes(txid, bytes, 0)
  return OUTCOME + bytes.toString('latin1')
}

/** The keys of all outcomes of txids from before `ms`. */
export function outcomesBefore(ms: number): Span {
  const time = Buffer.alloc(6)
  time.writeUIntBE(ms, 0, 6)
  return rangeSpan(OUTCOME, `${OUTCOME}${time.toString('latin1')}`)
}

function checkedBytes(text: string, bytesMax: number): string {
  // UTF-8 can't encode a lone surrogate, so two different keys would become the same.
  if (typeof text !== 'string' || /\p{Surrogate}/u.test(text)) {
    throw new KvInvalidError(
      'a key is not well-formed text, so nothing was changed; encode bytes as text, for example in hex',
    )
  }
  const bytes = Buffer.from(text, 'utf8')
  if (bytes.length > bytesMax) {
    throw new KvInvalidError(
      `a key has ${bytes.length} bytes, but the limit is ${bytesMax}. Nothing was changed. Use a shorter key`,
    )
  }
  return bytes.toString('latin1')
}

/** The smallest string after all strings with `prefix`. It exists because stored keys begin with a letter. */
function prefixSuccessor(prefix: string): string {
  const end = prefix.replace(/\xff+$/, '')
  return end.slice(0, -1) + String.fromCharCode(end.charCodeAt(end.length - 1) + 1)
}
