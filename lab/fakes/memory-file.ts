import type { DiskFile } from '../../src/wal/disk.ts'
import { type Draw, type Fate, type OperationDetails, posixError } from './memory-faults.ts'
import { SparseBytes } from './sparse-bytes.ts'

/** The bytes of a sector reach the platter together or not at all. */
export const SECTOR_BYTES = 512

interface Write {
  readonly offset: number
  readonly bytes: Buffer
}

/** A file's content, as processes see it (page cache) and as it is on the platter. */
export class Inode {
  readonly cached: SparseBytes
  readonly synced: SparseBytes
  /** Unconfirmed writes in the page cache, in order. A crash keeps any part of each. */
  readonly unsynced = new Set<Write>()

  constructor(content = new SparseBytes()) {
    this.cached = content
    this.synced = content.copy()
  }

  static of(content: Uint8Array): Inode {
    const bytes = new SparseBytes()
    bytes.write(content, 0)
    return new Inode(bytes)
  }

  put(bytes: Uint8Array, offset: number): Write {
    const write = { offset, bytes: Buffer.from(bytes) }
    this.cached.write(bytes, offset)
    this.unsynced.add(write)
    return write
  }

  /** Puts a write on the platter, at its proper offset or at another one. */
  settle(write: Write, offset = write.offset): void {
    // A failed sync may have dropped this write meanwhile.
    if (this.unsynced.delete(write)) this.synced.write(write.bytes, offset)
  }

  /** After a failed write-back the kernel marks pages as clean: they are readable, and never written again. */
  drop(write?: Write): void {
    if (write === undefined) this.unsynced.clear()
    else this.unsynced.delete(write)
  }

  /** Durably fills the first `size` bytes with zeros. */
  preallocate(size: number): void {
    for (const bytes of [this.cached, this.synced]) {
      bytes.write(Buffer.alloc(Math.min(size, bytes.length)), 0)
      bytes.grow(size)
    }
  }

  /** Flips the bits of `mask` in one byte, in the page cache and on the platter. */
  rot(offset: number, mask: number): void {
    const byte = Buffer.alloc(1)
    for (const bytes of [this.cached, this.synced]) {
      if (bytes.read(byte, offset) === 0) continue
      byte[0]! ^= mask
      bytes.write(byte, offset)
    }
  }

  /** The content after a power failure. */
  afterCrash(draw: Draw): Inode {
    const content = this.synced.copy()
    for (const write of this.unsynced) {
      content.grow(write.offset + write.bytes.length)
      keepPart(content, write, draw)
    }
    return new Inode(content)
  }
}

/** The surviving part of a write: nothing, everything, the beginning up to some byte, or any of the sectors. */
function keepPart(content: SparseBytes, { offset, bytes }: Write, draw: Draw): void {
  const how = draw(4)
  if (how === 0) return
  if (how === 1) return content.write(bytes, offset)
  if (how === 2) return content.write(bytes.subarray(0, draw(bytes.length + 1)), offset)
  for (let at = offset; at < offset + bytes.length;) {
    const next = (Math.floor(at / SECTOR_BYTES) + 1) * SECTOR_BYTES
    if (draw(2) === 0) content.write(bytes.subarray(at - offset, next - offset), at)
    at = next
  }
}

export interface FileHost {
  /** Whether there is space for `bytes` more in all files together. */
  hasRoom(bytes: number): boolean
  /** Runs `action` when the disk gets to it, unless the operation fails. */
  operate<T>(details: OperationDetails, action: (fate: Fate) => T): Promise<T>
  /** The same without a promise. */
  operateWrite(
    details: OperationDetails,
    begin: (fate: Fate) => void,
    end: (fate: Fate) => void,
    done: (error: Error | null) => void,
  ): void
}

/** A handle of a file on a MemoryDisk. */
export class MemoryFile implements DiskFile {
  readonly #host: FileHost
  readonly #path: string
  readonly #inode: Inode
  readonly #durable: boolean
  #closed = false

  constructor(host: FileHost, path: string, inode: Inode, durable: boolean) {
    this.#host = host
    this.#path = path
    this.#inode = inode
    this.#durable = durable
  }

  write(bytes: Uint8Array, offset: number, done: (error: Error | null) => void): void {
    this.#checkOpen()
    const inode = this.#inode
    let write: Write | undefined
    const begin = (fate: Fate): void => {
      if (fate === 'ENOSPC' || !this.#host.hasRoom(offset + bytes.length - inode.cached.length)) return
      // The write reaches the cache now and the platter at the end. A crash in between keeps any part of it.
      write = inode.put(bytes, offset)
    }
    const end = (fate: Fate): void => {
      if (write === undefined) throw posixError('ENOSPC', this.#path)
      if (fate === 'EIO') inode.drop()
      else if (fate === 'lost') inode.drop(write)
      else if (typeof fate === 'object') inode.settle(write, fate.misdirectedTo)
      else if (this.#durable) inode.settle(write)
    }
    this.#host.operateWrite({ kind: 'write', path: this.#path, offset, bytes: bytes.length }, begin, end, done)
  }

  async read(target: Uint8Array, offset: number): Promise<number> {
    this.#checkOpen()
    const details = { kind: 'read', path: this.#path, offset, bytes: target.length } as const
    return this.#host.operate(details, () => this.#inode.cached.read(target, offset))
  }

  async preallocate(size: number): Promise<void> {
    this.#checkOpen()
    return this.#host.operate({ kind: 'preallocate', path: this.#path, offset: 0, bytes: size }, () => {
      if (!this.#host.hasRoom(size - this.#inode.cached.length)) throw posixError('ENOSPC', this.#path)
      this.#inode.preallocate(size)
    })
  }

  async sync(): Promise<void> {
    this.#checkOpen()
    // The sync may miss writes that happen while it is in progress.
    const covered = [...this.#inode.unsynced]
    return this.#host.operate({ kind: 'sync', path: this.#path }, (fate) => {
      if (fate === 'EIO' || fate === 'ENOSPC' || fate === 'lost') this.#inode.drop()
      else for (const write of covered) this.#inode.settle(write)
    })
  }

  async size(): Promise<number> {
    return this.#inode.cached.length
  }

  async close(): Promise<void> {
    this.#closed = true
  }

  #checkOpen(): void {
    if (this.#closed) throw posixError('EBADF', this.#path)
  }
}
