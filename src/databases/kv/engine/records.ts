import {
  type BranchId,
  branchIdField,
  bytes,
  CodecError,
  decodeField,
  encodeField,
  enumField,
  type Field,
  inFormat,
  list,
  optional,
  record,
  type Txid,
  txidField,
  u8,
  u32,
  u53,
} from '../../../base/index.ts'
import { type HeldLock, keySpan, rangeSpan, type Span, spanBytes } from '../locks/index.ts'
import { KvLogMalformedError } from './errors.ts'

/**
 * What the participant writes into its durable log. Numbers are big-endian; u53 is a whole number in eight bytes; a key
 * is a u16 length and its bytes.
 *
 *     head       | format u8 = 1 | prefixes of the unique rules: count u8, then a key each |
 *     prepared   | txid 16 | branch u8 | prepared at u53, ms since 1970, for display |
 *                | locks: count u32, then each  | mode u8: 0 shared, 1 exclusive | form u8 | from key | to key, if form is 1 |
 *                | effects: count u32, then each | key | put u8: 0 removes, 1 puts | value, if put: length u32, bytes |
 *     inDoubt    | as prepared |
 *     committed  | txid 16 |
 *     aborted    | txid 16 |
 *     refused    | txid 16 | why u8, see RefusalNumber |
 *     forgotten  | before u53, ms since 1970 |
 *
 * The form of a lock's span: 0 one key, 1 a range, 2 a range without end.
 *
 * This record of the log is a refusal by a unique constraint, where `cc` stands for the checksum:
 *
 *     00 00 00 11   06   cc cc cc cc   01 97 74 20 dc 00 77 07 87 07 07 07 07 07 07 07   04
 *     length 17     type crc32         txid                                              unique
 *
 * A checkpoint writes a head, followed by all branches that are in doubt at that moment, as inDoubt. Then it writes
 * everything that was committed before to the store, with the position of this head as its mark. Then the log before
 * the head can be removed.
 *
 * Recovery rule: ignore records before the store's mark. At the mark there must be a head; otherwise log and store do
 * not belong together. Without a mark, the log's first record must be a head. From there, in order: a prepared or
 * inDoubt branch is in doubt until its committed or aborted record. A committed record applies the branch's effects to
 * the data. Repeating them is harmless, because all later effects follow. Outcomes, refusals and the watermark become
 * keys of the data. At the end, before any request is accepted, branches in doubt get their locks back.
 */
export const KvRecordType = {
  head: 1,
  prepared: 2,
  inDoubt: 3,
  committed: 4,
  aborted: 5,
  refused: 6,
  forgotten: 7,
} as const

export const KV_LOG_FORMAT = 1

/** Why a branch that has not voted commit never will. The numbers are on disk. */
export const RefusalNumber = {
  /** The abort arrived before any PREPARE. */
  abortedBefore: 1,
  notBelowZero: 2,
  compareAndSet: 3,
  unique: 4,
  /** An error in the branch: deadlock, timeout or an invalid call. */
  poisoned: 5,
  /** A call was still running at PREPARE. */
  busy: 6,
  tooLarge: 7,
  /** The branch was never opened here, or was lost in a restart. */
  unknown: 8,
} as const
export type KvRefusalReason = keyof typeof RefusalNumber

export interface KeyChange {
  readonly key: string
  /** Undefined removes the key. */
  readonly value: Buffer | undefined
}

/** A branch that voted commit and waits for the decision. */
export interface PreparedRow {
  readonly txid: Txid
  readonly branch: BranchId
  readonly preparedAtMs: number
  readonly locks: readonly HeldLock[]
  readonly effects: readonly KeyChange[]
}

export type KvRecord =
  | { readonly kind: 'head'; readonly uniquePrefixes: readonly string[] }
  | { readonly kind: 'prepared' | 'inDoubt'; readonly row: PreparedRow }
  | { readonly kind: 'committed' | 'aborted'; readonly txid: Txid }
  | { readonly kind: 'refused'; readonly txid: Txid; readonly reason: KvRefusalReason }
  | { readonly kind: 'forgotten'; readonly beforeMs: number }

const key: Field<string> = {
  write: (writer, value) => {
    writer.u16(value.length)
    writer.raw(Buffer.from(value, 'latin1'))
  },
  read: (reader) => reader.raw(reader.u16()).toString('latin1'),
}

const span: Field<Span> = {
  write: (writer, { from, to }) => {
    const form = to === undefined ? 2 : to === `${from}\0` ? 0 : 1
    writer.u8(form)
    key.write(writer, from)
    if (form === 1) key.write(writer, to!)
  },
  read: (reader) => {
    const form = reader.u8()
    const from = key.read(reader)
    if (form === 0) return keySpan(from)
    if (form === 2) return rangeSpan(from, undefined)
    if (form !== 1) throw new CodecError(`a span of the unknown form ${form}`)
    const to = key.read(reader)
    if (from >= to) throw new CodecError('a range without room for a key')
    return rangeSpan(from, to)
  },
}

const refusalReason: Field<KvRefusalReason> = {
  write: (writer, reason) => writer.u8(RefusalNumber[reason]),
  read: (reader) => refusalReasonOf(reader.u8()),
}

/** A copy, because the effects outlive the log's buffer. */
const copied: Field<Buffer> = { write: bytes.write, read: (reader) => Buffer.from(reader.bytes()) }

const keys = list(u8, key)
const mode = enumField(['shared', 'exclusive'] as const, 'lock mode')
const locks = list(
  u32,
  record<HeldLock>((read) => ({ mode: read(mode), span: read(span) })),
)
const change = optional(copied)
const effects = list(
  u32,
  record<KeyChange>((read) => ({ key: read(key), value: read(change) })),
)
const row = record<PreparedRow>((read) => ({
  txid: read(txidField),
  branch: read(branchIdField),
  preparedAtMs: read(u53),
  locks: read(locks),
  effects: read(effects),
}))

const LAYOUTS: { readonly [Kind in KvRecord['kind']]: Field<KvRecord> } = {
  head: inFormat(
    KV_LOG_FORMAT,
    record((read) => ({ kind: 'head', uniquePrefixes: read(keys) })),
  ),
  prepared: record((read) => ({ kind: 'prepared', row: read(row) })),
  inDoubt: record((read) => ({ kind: 'inDoubt', row: read(row) })),
  committed: record((read) => ({ kind: 'committed', txid: read(txidField) })),
  aborted: record((read) => ({ kind: 'aborted', txid: read(txidField) })),
  refused: record((read) => ({ kind: 'refused', txid: read(txidField), reason: read(refusalReason) })),
  forgotten: record((read) => ({ kind: 'forgotten', beforeMs: read(u53) })),
}

export function encodeKvRecord(given: KvRecord): { readonly type: number; readonly payload: Buffer } {
  return { type: KvRecordType[given.kind], payload: encodeField(LAYOUTS[given.kind], given) }
}

/** @throws KvLogMalformedError if the record is malformed */
export function decodeKvRecord(type: number, payload: Uint8Array): KvRecord {
  try {
    const kind = (Object.keys(KvRecordType) as KvRecord['kind'][]).find((each) => KvRecordType[each] === type)
    if (kind === undefined) throw new CodecError('the type is unknown')
    return decodeField(LAYOUTS[kind], payload)
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    throw new KvLogMalformedError(`a record of type ${type}: ${error.message}`, { cause: error })
  }
}

/** The key in `RefusalNumber` for a number. @throws CodecError */
export function refusalReasonOf(number: number): KvRefusalReason {
  const found = Object.entries(RefusalNumber).find(([, value]) => value === number)
  if (found === undefined) throw new CodecError(`a refusal of the unknown kind ${number}`)
  return found[0] as KvRefusalReason
}

/** Largest size of a lock in a record, besides its span. */
export const LOCK_BYTES = 6

/** Size of an effect in a record. @param length of the value; undefined if it removes the key */
export function effectBytes(key: string, length: number | undefined): number {
  return 7 + key.length + (length ?? 0)
}

/** Upper bound of a row's size in the log. */
export function rowBytes({ locks, effects }: PreparedRow): number {
  let bytes = 40
  for (const { span } of locks) bytes += LOCK_BYTES + spanBytes(span)
  for (const { key, value } of effects) bytes += effectBytes(key, value?.length)
  return bytes
}
