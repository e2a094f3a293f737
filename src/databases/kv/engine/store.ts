import { CodecError, decodeField, encodeField, inFormat, record, text, u53 } from '../../../base/index.ts'
import type { Span } from '../locks/index.ts'
import { KvStoreFailedError } from './errors.ts'

/**
 * Changes to store. A store may write them in several steps, but must write the mark last: a crash in between may leave
 * any part of the effects, together with the old mark.
 */
export interface StoreChange {
  /** By stored key, in ascending order; undefined removes the key. They don't change until the write is done. */
  readonly effects: Iterable<readonly [string, Buffer | undefined]>
  /** A span whose keys are removed before the effects are written. */
  readonly removed?: Span | undefined
  /** Says how much of the log the data contains. Must be written atomically. */
  readonly mark: Buffer
}

/**
 * The seam for committed data. The participant's log is authoritative; checkpoints write to the store what was
 * committed since the last one. Each start replays the log after the store's mark, so the store may already contain
 * some of that.
 *
 * Reads are synchronous and see all finished writes. During a write they may see any part of it, which does not matter,
 * because readers find that data in memory first (see CommittedData). Only one write at a time, and only one process.
 */
export interface KvStore {
  /** The mark of the last write; undefined for a new store. */
  readonly mark: Buffer | undefined
  /** A copy of the value. @throws KvStoreFailedError if it is damaged */
  get(key: string): Buffer | undefined
  /** Keys and values in order. Must not run while a write ends. @throws KvStoreFailedError */
  entries(span: Span): Iterable<readonly [string, Buffer]>
  /**
   * Resolves when the change is durable and visible to every later read.
   * @throws KvStoreFailedError if it may not be
   */
  write(change: StoreChange): Promise<void>
  close(): Promise<void>
}

/** The store's mark: how much of the log the store contains. */
export interface StoreMark {
  /** The log's store id. */
  readonly storeId: string
  /** The position of the checkpoint's head. The store has everything that was committed before it. */
  readonly position: number
}

/** `| format u8 = 1 | position u53 | store id of the log: length u16, text |` */
const mark = inFormat(
  1,
  record<StoreMark>((read) => ({ position: read(u53), storeId: read(text) })),
)

export function encodeStoreMark(given: StoreMark): Buffer {
  return encodeField(mark, given)
}

/** @throws KvStoreFailedError if it is malformed */
export function decodeStoreMark(bytes: Buffer): StoreMark {
  try {
    return decodeField(mark, bytes)
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    throw new KvStoreFailedError(`its mark can't be read: ${error.message}`, { cause: error })
  }
}
