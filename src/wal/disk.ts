export interface OpenOptions {
  /** Creates the file, which must not exist yet. Without this option it must exist. */
  readonly create?: boolean
  /** Each write is on disk before its callback runs (`O_DSYNC`, or a sync on Windows). */
  readonly durable?: boolean
  /** A write starts, and is reported as done, only while this lease is valid. It comes from the same disk's `lock`. */
  readonly lease?: DirectoryLease
}

/** One open file. Offsets and sizes are in bytes. Every failure is an Error with a POSIX `code` such as `EIO`. */
export interface DiskFile {
  /**
   * Writes all of `bytes` at `offset`, then calls `done` once. A callback rather than a promise, because this is the
   * hot path and a promise costs 16 µs per write. `bytes` must not change before `done`.
   */
  write(bytes: Uint8Array, offset: number, done: (error: Error | null) => void): void
  /**
   * Fills `target` from `offset` and resolves to the number of bytes read, which is smaller than `target` only at the
   * end of the file.
   */
  read(target: Uint8Array, offset: number): Promise<number>
  /**
   * Writes zeros from the start up to `size` and syncs them. The file is not sparse: later writes inside it change no
   * metadata, so they need one disk write instead of two, and they cannot run out of space.
   */
  preallocate(size: number): Promise<void>
  /** Resolves when everything written so far is on disk (`fsync`). */
  sync(): Promise<void>
  size(): Promise<number>
  close(): Promise<void>
}

/**
 * The interface to the file system. `nodeDisk` is the real one; `MemoryDisk` is simulated and can crash and fail.
 *
 * Paths are absolute or relative to the working directory, with `/` between names. A call for a name in a missing
 * directory fails with `ENOENT`. An open file remains usable after its name was removed.
 *
 * Names in a directory are durable only after `syncDirectory`. Bytes are durable only after `sync` or, in a file opened
 * as durable, when the write has completed. After a failed write or sync the state of the bytes is unknown. Reading
 * them back proves nothing, because the page cache may contain bytes that the disk does not have.
 */
export interface Disk {
  /** Creates the directory and its missing parents, and makes their names durable. No error when it exists. */
  makeDirectory(path: string): Promise<void>
  /** The names of the files and directories in a directory, in any order. */
  list(path: string): Promise<readonly string[]>
  openFile(path: string, options?: OpenOptions): Promise<DiskFile>
  /**
   * Renames or moves a file on the same disk; replaces a file with the new name in one step. After a move between
   * directories, sync the new one before the old one: a crash in between leaves both names.
   */
  rename(from: string, to: string): Promise<void>
  remove(path: string): Promise<void>
  /** Resolves when the names in the directory are on disk. */
  syncDirectory(path: string): Promise<void>
  /**
   * Locks the directory against all other processes; resolves to a function that releases the lock.
   *
   * @throws WalLockedError while another live process holds it
   */
  lock(directory: string): Promise<DirectoryLock>
}

/** Call it to release the lock. It has a lease if another process can take it over while the holder is paused. */
export interface DirectoryLock {
  (): Promise<void>
  readonly lease?: DirectoryLease
}

/** The period during which no other process can have taken over a lock. */
export interface DirectoryLease {
  readonly isValid: boolean
  /** Renews the lease unless it is valid. Rejects if the lock is lost or cannot be renewed. */
  confirm(): Promise<void>
  /** Resolves when another process has taken over. */
  readonly lost: Promise<Error>
}

/** Whether the error means that the disk or a quota is full. Space may become free again; other errors are final. */
export function isOutOfSpace(error: unknown): boolean {
  const code = (error as NodeJS.ErrnoException | null)?.code
  return code === 'ENOSPC' || code === 'EDQUOT'
}

/** `file.write` with a promise, for everything except the hot path. */
export function writeAll(file: DiskFile, bytes: Uint8Array, offset: number): Promise<void> {
  return new Promise((resolve, reject) => {
    file.write(bytes, offset, (error) => (error === null ? resolve() : reject(error)))
  })
}

/** Opens a file for the duration of `use`. */
export async function withFile<T>(
  disk: Disk,
  path: string,
  use: (file: DiskFile) => Promise<T>,
  options?: OpenOptions,
): Promise<T> {
  const file = await disk.openFile(path, options)
  try {
    return await use(file)
  } finally {
    await file.close()
  }
}

/** `disk` with some of its calls replaced. */
export function diskWith(disk: Disk, replaced: Partial<Disk>): Disk {
  return {
    list: (path) => disk.list(path),
    openFile: (path, options) => disk.openFile(path, options),
    makeDirectory: (path) => disk.makeDirectory(path),
    syncDirectory: (path) => disk.syncDirectory(path),
    remove: (path) => disk.remove(path),
    rename: (from, to) => disk.rename(from, to),
    lock: (path) => disk.lock(path),
    ...replaced,
  }
}
