import {
  CodecError,
  decodeField,
  encodeField,
  enumField,
  type Field,
  flag,
  list,
  optional,
  record,
  text,
  txidField,
  u32,
  variants,
} from '../../../base/index.ts'
import type { KvValue } from '../constraints/index.ts'
import { decodeKvValue, encodeKvValue } from '../engine/values.ts'
import type { KvAnswer, KvEntry, KvRequest, KvStatement } from './messages.ts'

/** Limit of an error message, so that a refusal always fits in a frame. */
const MESSAGE_LENGTH_MAX = 4000

const value: Field<KvValue> = {
  write: (writer, given) => writer.bytes(encodeKvValue(given)),
  read: (reader) => {
    const stored = reader.bytes()
    try {
      return decodeKvValue(stored)
    } catch (cause) {
      throw new CodecError('a malformed value', { cause })
    }
  },
}
const amount: Field<number> = {
  write: (writer, given) => {
    const at = writer.reserve(8)
    writer.target.writeDoubleBE(given, at)
  },
  read: (reader) => reader.buffer.readDoubleBE(reader.take(8)),
}
const message: Field<string> = {
  write: (writer, given) => writer.text(given.slice(0, MESSAGE_LENGTH_MAX)),
  read: text.read,
}
const json: Field<string> = {
  write: (writer, given) => writer.bytes(Buffer.from(given)),
  read: (reader) => reader.bytes().toString(),
}
const optionalText = optional(text)
const optionalValue = optional(value)
const optionalLimit = optional(u32)
const entries = list(
  u32,
  record<KvEntry>((read) => ({ key: read(text), value: read(value) })),
)
const outcome = enumField(['committed', 'aborted', 'unknown'] as const, 'outcome')

/**
 * The payloads of kvCall and kvAnswer. Numbers are big-endian, a string is a u16 length and
 * UTF-8, a value is a u32 length and its bytes as they are stored, and a `?` is preceded by a flag.
 *
 *     request  | kind u8 | fields |
 *       1 begin    ticket text            5 abort    txid 16
 *       2 work     txid 16, statement     6 settle   txid 16
 *       3 alone    txid 16, statement     7 explain  txid 16
 *       4 commit   txid 16                8 status
 *
 *     statement | kind u8 | fields |
 *       1 get      key text               4 delete         key text
 *       2 scan     from text?, to text?, prefix text?, limit u32?
 *       3 put      key text, value        5 add            key text, amount f64
 *                                         6 compareAndSet  key text, expected value?, value?
 *
 *     answer   | kind u8 | fields |
 *       1 done                            5 outcome  u8: 0 committed, 1 aborted, 2 unknown
 *       2 value    value?                 6 text     u32 length, UTF-8
 *       3 flag     u8                     7 refused  code text, message text, retryable u8
 *       4 page     count u32, then each | key text | value |, next text?
 *
 * A branch belongs to the connection that began it, and its statements run in order. Answers can arrive in any order. After a refusal, a branch
 * can only abort. A malformed request closes the connection, so that a branch cannot silently lose a statement.
 *
 * `alone` runs one statement as a transaction, and `commit` ends a transaction that has no other branches. If the answer is lost, `settle` returns
 * the outcome: a transaction that has not committed by then never will. `explain` asks why a branch voted to abort.
 */
const statement = variants<KvStatement>('statement', {
  get: [1, (read) => ({ kind: 'get', key: read(text) })],
  scan: [
    2,
    (read) => ({
      kind: 'scan',
      from: read(optionalText),
      to: read(optionalText),
      prefix: read(optionalText),
      limit: read(optionalLimit),
    }),
  ],
  put: [3, (read) => ({ kind: 'put', key: read(text), value: read(value) })],
  delete: [4, (read) => ({ kind: 'delete', key: read(text) })],
  add: [5, (read) => ({ kind: 'add', key: read(text), amount: read(amount) })],
  compareAndSet: [
    6,
    (read) => ({
      kind: 'compareAndSet',
      key: read(text),
      expected: read(optionalValue),
      value: read(optionalValue),
    }),
  ],
})

const request = variants<KvRequest>('request', {
  begin: [1, (read) => ({ kind: 'begin', ticket: read(text) })],
  work: [2, (read) => ({ kind: 'work', txid: read(txidField), statement: read(statement) })],
  alone: [3, (read) => ({ kind: 'alone', txid: read(txidField), statement: read(statement) })],
  commit: [4, (read) => ({ kind: 'commit', txid: read(txidField) })],
  abort: [5, (read) => ({ kind: 'abort', txid: read(txidField) })],
  settle: [6, (read) => ({ kind: 'settle', txid: read(txidField) })],
  explain: [7, (read) => ({ kind: 'explain', txid: read(txidField) })],
  status: [8, () => ({ kind: 'status' })],
})

const answer = variants<KvAnswer>('answer', {
  done: [1, () => ({ kind: 'done' })],
  value: [2, (read) => ({ kind: 'value', value: read(optionalValue) })],
  flag: [3, (read) => ({ kind: 'flag', flag: read(flag) })],
  page: [4, (read) => ({ kind: 'page', entries: read(entries), next: read(optionalText) })],
  outcome: [5, (read) => ({ kind: 'outcome', outcome: read(outcome) })],
  text: [6, (read) => ({ kind: 'text', text: read(json) })],
  refused: [7, (read) => ({ kind: 'refused', code: read(text), message: read(message), retryable: read(flag) })],
})

/** @throws KvInvalidError for an invalid value, CodecError for a string that is too long */
export function encodeRequest(given: KvRequest): Buffer {
  return encodeField(request, given)
}

/** @throws CodecError if the request is malformed */
export function decodeRequest(payload: Uint8Array): KvRequest {
  return decodeField(request, payload)
}

export function encodeAnswer(given: KvAnswer): Buffer {
  return encodeField(answer, given)
}

/** @throws CodecError if the answer is malformed */
export function decodeAnswer(payload: Uint8Array): KvAnswer {
  return decodeField(answer, payload)
}
