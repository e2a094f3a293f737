import { close, constants, fstat, fsync, open, type PathLike, read, write } from 'node:fs'
import { mkdir, readdir, rename, unlink } from 'node:fs/promises'
import { dirname, resolve, toNamespacedPath } from 'node:path'
import { promisify } from 'node:util'
import type { DirectoryLease, Disk, DiskFile, OpenOptions } from './disk.ts'
import { writeAll } from './disk.ts'
import { lockDirectory } from './lock/directory-lock.ts'

const openAsync = promisify<PathLike, number, number, number>(open)
const readAsync = promisify(read)
const fsyncAsync = promisify(fsync)
const closeAsync = promisify(close)

const ZEROS = Buffer.alloc(1024 * 1024)

/** On Windows, `O_DSYNC` only asks for a write-through, which a drive may keep in its cache. So there a sync follows each durable write. */
const HAS_DSYNC = process.platform !== 'win32'
/** Windows syncs only what is open for writing, and other systems cannot open a directory for writing. */
const DIRECTORY_ACCESS = process.platform === 'win32' ? constants.O_RDWR : constants.O_RDONLY

/** The real file system. */
export const nodeDisk: Disk = {
  async makeDirectory(path) {
    const first = await mkdir(path, { recursive: true })
    if (first === undefined) return
    // Each new name is stored in its parent: sync from the deepest parent up to the one that existed before.
    // On Windows, `first` may have the prefix `\\?\`.
    const top = toNamespacedPath(resolve(first))
    for (let created = resolve(path); created !== dirname(created); created = dirname(created)) {
      await syncDirectory(dirname(created))
      if (toNamespacedPath(created) === top) return
    }
  },
  list: (path) => readdir(path),
  openFile: openNodeFile,
  rename,
  remove: unlink,
  syncDirectory,
  lock: lockDirectory,
}

async function syncDirectory(path: string): Promise<void> {
  const fd = await openAsync(path, DIRECTORY_ACCESS, 0)
  try {
    await fsyncAsync(fd)
  } finally {
    await closeAsync(fd)
  }
}

async function openNodeFile(path: string, options: OpenOptions = {}): Promise<DiskFile> {
  const create = options.create ? constants.O_CREAT | constants.O_EXCL : 0
  const durable = options.durable && HAS_DSYNC ? constants.O_DSYNC : 0
  // Readable only by the owner, because the log contains data of the application's transactions.
  const fd = await openAsync(path, constants.O_RDWR | create | durable, 0o600)
  return new NodeFile(fd, options.lease, options.durable === true && !HAS_DSYNC)
}

/** Calls `done` outside the promise chain, so that an exception from it is as fatal as in any other I/O callback. */
function afterRenewal(lease: DirectoryLease, done: (error: Error | null) => void): void {
  lease.confirm().then(
    () => process.nextTick(done, null),
    (error) => process.nextTick(done, error),
  )
}

class NodeFile implements DiskFile {
  readonly #fd: number
  readonly #lease: DirectoryLease | undefined
  readonly #syncsEachWrite: boolean

  constructor(fd: number, lease: DirectoryLease | undefined, syncsEachWrite: boolean) {
    this.#fd = fd
    this.#lease = lease
    this.#syncsEachWrite = syncsEachWrite
  }

  write(bytes: Uint8Array, offset: number, done: (error: Error | null) => void): void {
    const lease = this.#lease
    if (lease?.isValid === false) {
      afterRenewal(lease, (error) => (error === null ? this.write(bytes, offset, done) : done(error)))
      return
    }
    write(this.#fd, bytes, 0, bytes.length, offset, (error, written) => {
      if (error !== null) return done(error)
      // POSIX allows a short write, for example when the disk is almost full. Writing the rest then reports the reason.
      if (written < bytes.length) return this.write(bytes.subarray(written), offset + written, done)
      if (!this.#syncsEachWrite) return this.#acknowledge(done)
      fsync(this.#fd, (syncError) => (syncError === null ? this.#acknowledge(done) : done(syncError)))
    })
  }

  #acknowledge(done: (error: Error | null) => void): void {
    if (this.#lease?.isValid === false) afterRenewal(this.#lease, done)
    else done(null)
  }

  async read(target: Uint8Array, offset: number): Promise<number> {
    let total = 0
    while (total < target.length) {
      const { bytesRead } = await readAsync(this.#fd, target, total, target.length - total, offset + total)
      if (bytesRead === 0) break
      total += bytesRead
    }
    return total
  }

  async preallocate(size: number): Promise<void> {
    for (let at = 0; at < size; at += ZEROS.length) {
      const piece = ZEROS.subarray(0, Math.min(ZEROS.length, size - at))
      await writeAll(this, piece, at)
      // Synced in pieces, because one large sync would delay the durable writes of the running log.
      await this.sync()
    }
  }

  sync(): Promise<void> {
    return fsyncAsync(this.#fd)
  }

  async size(): Promise<number> {
    const { size } = await promisify(fstat)(this.#fd)
    return size
  }

  close(): Promise<void> {
    return closeAsync(this.#fd)
  }
}
