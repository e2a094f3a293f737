import { randomBytes } from 'node:crypto'
import { assert, type Clock } from '../base/index.ts'
import type { Disk } from './disk.ts'
import type { WalFailedError } from './errors.ts'
import { SEGMENT_BYTES_MAX } from './format.ts'
import type { WalIdentity } from './segment.ts'
import type { StoredRecord } from './segment-scanner.ts'

/** A record to be appended. */
export interface WalRecord {
  /** 1 to 239, defined by the caller. */
  readonly type: number
  /** `append` copies it before it returns. */
  readonly payload: Uint8Array
}

export interface WalOptions {
  readonly disk: Disk
  /** Created if it is missing. It must be empty or contain this node's log. */
  readonly directory: string
  readonly identity: WalIdentity
  /** The size of a segment file in bytes: 8 KiB to 1 GiB, default 16 MiB. The log always occupies three segments. */
  readonly segmentBytesMax?: number | undefined
  /**
   * Called once, at the first failed write or sync. The log then acknowledges and retries nothing more. The process
   * must end, because its memory may be ahead of the disk.
   */
  readonly onFailure: (error: WalFailedError) => void
  /** Called for each record on disk, in order, before `open` resolves. The payload is a view: copy it to keep it. */
  readonly onRecord: (record: StoredRecord) => void
  /** The clock for the back-off and the idle mark. Default: the system clock. */
  readonly clock?: Clock
  /**
   * Runs a task at the end of the current turn of the event loop, so that all appends of a turn share a write. Default:
   * setImmediate. The log has no other source of time, randomness or I/O than this, `clock`, `random` and `disk`, so
   * its owner controls everything that it does.
   */
  readonly defer?: ((task: () => void) => void) | undefined
  /** 16 random bytes for the id of a new store. Default: `crypto.randomBytes`. */
  readonly random?: (() => Uint8Array) | undefined
}

const SEGMENT_BYTES_DEFAULT = 16 * 1024 * 1024
const SEGMENT_BYTES_MIN = 8 * 1024

/** Validates and returns the size of new segments. */
export function segmentBytesOf({
  segmentBytesMax: size = SEGMENT_BYTES_DEFAULT,
}: Pick<WalOptions, 'segmentBytesMax'>): number {
  assert(
    Number.isInteger(size) && size >= SEGMENT_BYTES_MIN && size <= SEGMENT_BYTES_MAX,
    'segmentBytesMax: 8 KiB to 1 GiB',
  )
  return size
}

/** The id of a new store, in hex. */
export function newStoreId({ random = () => randomBytes(16) }: Pick<WalOptions, 'random'>): string {
  const id = Buffer.from(random()).toString('hex')
  assert(id.length === 32, 'a store id has 16 bytes')
  return id
}
