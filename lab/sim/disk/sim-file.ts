import type { DiskFile } from '../../../src/wal/index.ts'
import { posixError } from '../../fakes/memory-faults.ts'
import type { Inode } from '../../fakes/memory-file.ts'
import type { DiskOperationKind } from './conditions.ts'

/** What a file needs of its disk; see SimDisk. */
export interface FileDisk<Process> {
  misdirectBy: number | undefined
  readonly onMisdirected: ((path: string, from: number, to: number) => void) | undefined
  hasRoom(bytes: number): boolean
  fate(process: Process, kind: DiskOperationKind, path: string): 'done' | 'never' | 'EIO'
  after(process: Process, task: () => void): void
  run<T>(process: Process, kind: DiskOperationKind, path: string, action: () => T): Promise<T>
}

/** One open file of a simulated disk. */
export class SimFile<Process extends { readonly alive: boolean }> implements DiskFile {
  readonly #disk: FileDisk<Process>
  readonly #process: Process
  readonly #path: string
  readonly #inode: Inode
  readonly #durable: boolean
  #closed = false

  constructor(disk: FileDisk<Process>, process: Process, path: string, inode: Inode, durable: boolean) {
    this.#disk = disk
    this.#process = process
    this.#path = path
    this.#inode = inode
    this.#durable = durable
  }

  write(bytes: Uint8Array, offset: number, done: (error: Error | null) => void): void {
    if (this.#closed) throw posixError('EBADF', this.#path)
    const disk = this.#disk
    if (!this.#process.alive) return
    const full = !disk.hasRoom(offset + bytes.length - this.#inode.cached.length)
    // The write is in the cache now and on the platter at the end. A crash in between keeps any part of it.
    const write = full ? undefined : this.#put(bytes, offset)
    const fate = disk.fate(this.#process, 'write', this.#path)
    if (fate === 'never') return
    disk.after(this.#process, () => {
      if (full) return done(posixError('ENOSPC', this.#path))
      if (fate === 'EIO') {
        this.#inode.drop()
        return done(posixError('EIO', this.#path))
      }
      if (this.#durable && write !== undefined) this.#inode.settle(write)
      done(null)
    })
  }

  read(target: Uint8Array, offset: number): Promise<number> {
    return this.#run('read', () => this.#inode.cached.read(target, offset))
  }

  preallocate(size: number): Promise<void> {
    return this.#run('preallocate', () => {
      if (!this.#disk.hasRoom(size - this.#inode.cached.length)) throw posixError('ENOSPC', this.#path)
      this.#inode.preallocate(size)
    })
  }

  sync(): Promise<void> {
    const covered = [...this.#inode.unsynced]
    return this.#run('sync', () => {
      for (const write of covered) this.#inode.settle(write)
    }).catch((error: unknown) => {
      this.#inode.drop()
      throw error
    })
  }

  size(): Promise<number> {
    return this.#run('size', () => this.#inode.cached.length)
  }

  close(): Promise<void> {
    return this.#run('close', () => {
      this.#closed = true
    })
  }

  #run<T>(kind: 'read' | 'preallocate' | 'sync' | 'size' | 'close', action: () => T): Promise<T> {
    if (this.#closed) return Promise.reject(posixError('EBADF', this.#path))
    return this.#disk.run(this.#process, kind, this.#path, action)
  }

  #put(bytes: Uint8Array, offset: number): ReturnType<Inode['put']> {
    const { misdirectBy } = this.#disk
    if (misdirectBy === undefined || !this.#durable) return this.#inode.put(bytes, offset)
    // The disk reports success but writes to another place, so the old data there is lost and the new data is missing.
    // This happens only on top of written data, because no log can detect a write that is lost without a trace.
    const target = offset + misdirectBy
    if (target < 0) return this.#inode.put(bytes, offset)
    this.#disk.misdirectBy = undefined
    this.#disk.onMisdirected?.(this.#path, offset, target)
    return this.#inode.put(bytes, target)
  }
}
