import { ProtoReader, ProtoWriter } from './protobuf.ts'

// etcd's messages as far as the log uses them. Field numbers are those of etcd's rpc.proto and kv.proto, which are the
// same since etcd 3.4.

/** A key with its value and the revisions at which it was created and last written. */
export interface KeyValue {
  readonly key: string
  readonly value: Buffer
  readonly createRevision: number
  readonly modRevision: number
}

/** A condition of a transaction. A key that does not exist has the revisions 0, and equals no value. */
export type Compare =
  | { readonly key: string; readonly target: 'createRevision' | 'modRevision'; readonly equals: number }
  | { readonly key: string; readonly target: 'modRevision'; readonly atLeast: number }
  | { readonly key: string; readonly target: 'value'; readonly equals: Uint8Array | string }

export type Operation =
  | {
      readonly kind: 'range'
      readonly key: string
      /** The exclusive end of the range. Without it, only `key` is read. */
      readonly end?: string
      readonly limit?: number
      /** Reads the store as it was at this revision. */
      readonly revision?: number
    }
  | { readonly kind: 'put'; readonly key: string; readonly value: Uint8Array | string; readonly lease?: number }
  | { readonly kind: 'delete'; readonly key: string; readonly end?: string }

export type RangeRequest = Extract<Operation, { kind: 'range' }>

/** A transaction of etcd: all comparisons and operations happen at one revision. */
export interface EtcdTransaction {
  readonly compare?: readonly Compare[]
  /** Executed if every comparison holds. */
  readonly success: readonly Operation[]
  /** Executed otherwise. */
  readonly failure?: readonly Operation[]
}

/** What one operation returned. */
export interface OperationResult {
  /** Empty unless the operation is a range. */
  readonly keyValues: readonly KeyValue[]
}

export interface TransactionResult {
  readonly succeeded: boolean
  /** The store's revision after the transaction. */
  readonly revision: number
  readonly results: readonly OperationResult[]
}

const COMPARE_TARGETS = {
  createRevision: { target: 1, field: 5 },
  modRevision: { target: 2, field: 6 },
  value: { target: 3, field: 7 },
} as const
const COMPARE_GREATER = 1

export function encodeTransaction({ compare = [], success, failure = [] }: EtcdTransaction): Buffer {
  const writer = new ProtoWriter()
  for (const condition of compare) writer.message(1, encodeCompare(condition))
  for (const operation of success) writer.message(2, encodeOperation(operation))
  for (const operation of failure) writer.message(3, encodeOperation(operation))
  return writer.finish()
}

function encodeCompare(compare: Compare): ProtoWriter {
  const { target, field } = COMPARE_TARGETS[compare.target]
  const body = new ProtoWriter().int(2, target).bytes(3, compare.key)
  if ('atLeast' in compare) return body.int(1, COMPARE_GREATER).int(field, compare.atLeast - 1)
  return compare.target === 'value' ? body.bytes(field, compare.equals) : body.int(field, compare.equals)
}

function encodeOperation(operation: Operation): ProtoWriter {
  const body = new ProtoWriter().bytes(1, operation.key)
  switch (operation.kind) {
    case 'range': {
      const { end, limit = 0, revision = 0 } = operation
      if (end !== undefined) body.bytes(2, end)
      return new ProtoWriter().message(1, body.int(3, limit).int(4, revision))
    }
    case 'put': {
      const { value, lease = 0 } = operation
      return new ProtoWriter().message(2, body.bytes(2, value).int(3, lease))
    }
    case 'delete':
      if (operation.end !== undefined) body.bytes(2, operation.end)
      return new ProtoWriter().message(3, body)
  }
}

export function decodeTransactionResult(bytes: Buffer): TransactionResult {
  const reader = new ProtoReader(bytes)
  return {
    succeeded: reader.flag(2),
    revision: reader.message(1).int(3),
    results: reader.messages(3).map((result) => ({ keyValues: result.message(1).messages(2).map(keyValueOf) })),
  }
}

function keyValueOf(reader: ProtoReader): KeyValue {
  return { key: reader.text(1), createRevision: reader.int(2), modRevision: reader.int(3), value: reader.bytes(5) }
}

export interface WatchRange {
  readonly key: string
  readonly end: string
  /** The first revision whose events are sent. */
  readonly fromRevision: number
}

export function encodeWatch({ key, end, fromRevision }: WatchRange): Buffer {
  const create = new ProtoWriter().bytes(1, key).bytes(2, end).int(3, fromRevision)
  return new ProtoWriter().message(1, create).finish()
}

export interface WatchEvent {
  readonly kind: 'put' | 'delete'
  /** Of a deleted key, only `key` and `modRevision` are set. */
  readonly keyValue: KeyValue
}

export interface WatchResponse {
  readonly events: readonly WatchEvent[]
  /** Why etcd ended the watch; undefined while it continues. */
  readonly canceled: string | undefined
}

export function decodeWatchResponse(bytes: Buffer): WatchResponse {
  const reader = new ProtoReader(bytes)
  const compactRevision = reader.int(5)
  const compacted = `the history before revision ${compactRevision} was compacted`
  const reason = compactRevision > 0 ? compacted : reader.text(6) || 'without a reason'
  return {
    events: reader.messages(11).map((event) => ({
      kind: event.int(1) === 1 ? 'delete' : 'put',
      keyValue: keyValueOf(event.message(2)),
    })),
    canceled: reader.flag(4) ? reason : undefined,
  }
}

export function encodeLeaseGrant(lease: number, ttlSeconds: number): Buffer {
  return new ProtoWriter().int(1, ttlSeconds).int(2, lease).finish()
}

/** Both a request to keep a lease alive and one to revoke it. */
export function encodeLease(lease: number): Buffer {
  return new ProtoWriter().int(1, lease).finish()
}

/** The seconds that a granted or renewed lease has left; 0 when it has ended. */
export function decodeLeaseTtl(bytes: Buffer): number {
  return new ProtoReader(bytes).int(3)
}

export function encodeCompaction(revision: number): Buffer {
  return new ProtoWriter().int(1, revision).finish()
}

/** One member's view of its store. */
export interface EtcdMemberStatus {
  readonly version: string
  /** The size of its file, which the quota limits. */
  readonly bytes: number
  /** Alarms and other errors, such as NOSPACE. */
  readonly errors: readonly string[]
  /** The limit of its file; 0 from members before etcd 3.6, which do not report it. */
  readonly quotaBytes: number
}

export function decodeMemberStatus(bytes: Buffer): EtcdMemberStatus {
  const reader = new ProtoReader(bytes)
  return { version: reader.text(2), bytes: reader.int(3), errors: reader.strings(8), quotaBytes: reader.int(12) }
}
