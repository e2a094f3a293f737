/** One operation of a disk. */
export interface DiskOperation extends OperationDetails {
  /** The number of this operation on this disk, from 0. */
  readonly index: number
}

/** An operation without its number. */
export interface OperationDetails {
  readonly kind:
    | 'makeDirectory'
    | 'list'
    | 'open'
    | 'rename'
    | 'remove'
    | 'syncDirectory'
    | 'write'
    | 'read'
    | 'preallocate'
    | 'sync'
  readonly path: string
  /** Set for reads, writes and preallocations. */
  readonly offset?: number
  readonly bytes?: number
}

/**
 * The outcome of an operation:
 *
 * - `done`: it succeeds.
 * - `crash`: the machine stops in the middle of it. Any part of a write may have reached the platter.
 * - `crashAfter`: it takes effect, and the machine stops before its result is reported.
 * - `EIO`, `ENOSPC`: it fails. After a failed write or sync the bytes read back correctly, but never reach the platter.
 * - `lost`: a write, sync or directory sync that reports success but never reaches the platter.
 * - `misdirectedTo`: a write that reports success and reads back correctly until the power fails. On the platter its
 *   bytes are at another offset of the file.
 */
export type Fate = 'done' | 'crash' | 'crashAfter' | 'EIO' | 'ENOSPC' | 'lost' | { readonly misdirectedTo: number }

/**
 * Decides which unsynced changes survive a crash: called for each of them, it returns a number from 0 to `bound - 1`.
 */
export type Draw = (bound: number) => number

/** The behaviour of a MemoryDisk. Without options it always works. */
export interface MemoryDiskOptions {
  /** Decides the outcome of each operation when it is requested. Default: all succeed. */
  readonly fate?: (operation: DiskOperation) => Fate
  /** Called when an operation has taken effect, before its caller learns of it. A test can crash the machine here. */
  readonly onDone?: (operation: DiskOperation) => void
  /**
   * Delays an operation: a slow disk, by the simulator's clock. The effect happens when `proceed` is called. A write is
   * in the page cache from the beginning, and a crash before its end keeps any part of it.
   */
  readonly delay?: (operation: DiskOperation, proceed: () => void) => void
  /** Like `delay`, but only for writes, for which it replaces `delay`. */
  readonly delayWrite?: (complete: () => void) => void
  /** The limit of all file sizes together. Default: none. */
  capacityBytes?: number
  /**
   * The result of an operation after the machine has stopped: an error with the code `crash` (default), or none at all.
   * The latter is realistic, because the code of a crashed process no longer runs.
   */
  readonly whenDead?: 'reject' | 'silent'
}

/** An error like those of the operating system. */
export function posixError(code: string, path: string): Error {
  return Object.assign(new Error(`${code}: ${path}`), { code })
}
