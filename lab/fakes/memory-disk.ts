import type { Disk, DiskFile, OpenOptions } from '../../src/wal/disk.ts'
import { WalLockedError } from '../../src/wal/errors.ts'
import {
  type DiskOperation,
  type Draw,
  type Fate,
  type MemoryDiskOptions,
  type OperationDetails,
  posixError,
} from './memory-faults.ts'
import { type FileHost, MemoryFile } from './memory-file.ts'
import { MemoryFileSystem } from './memory-file-system.ts'

/**
 * A simulated disk. It distinguishes the bytes that processes see from those that would survive a power failure, and
 * can fail or crash at any operation (see Fate):
 *
 * - `crash` loses unsynced writes sector by sector, or in the middle of one, and any of the unsynced names.
 * - After a failed sync or durable write the bytes remain readable but never reach the platter, as on Linux.
 *
 * A write costs only its own bytes, and a file of zeros nothing.
 */
export class MemoryDisk implements Disk {
  readonly #files: MemoryFileSystem
  readonly #locks = new Set<string>()
  readonly #options: MemoryDiskOptions
  readonly #host: FileHost
  #operations = 0
  #dead = false

  constructor(options: MemoryDiskOptions = {}, files = new MemoryFileSystem()) {
    this.#options = options
    this.#files = files
    this.#host = {
      hasRoom: (bytes) => this.#hasRoom(bytes),
      operate: (details, action) => this.#operate(details, action),
      operateWrite: (details, begin, end, done) => this.#operateWrite(details, begin, end, done),
    }
  }

  /** The number of operations so far. A crash test counts them in a first run. */
  get operations(): number {
    return this.#operations
  }

  /** Whether the machine or the process has stopped. Then this disk carries out nothing more. */
  get dead(): boolean {
    return this.#dead
  }

  /**
   * Kills the process but not the machine: a new process sees everything that was written. This disk fails from now on.
   */
  kill(options: MemoryDiskOptions = {}): MemoryDisk {
    this.#dead = true
    return new MemoryDisk(options, this.#files)
  }

  /** Cuts the power: only synced changes are certain to survive; `draw` decides about the others. */
  crash(draw: Draw, options: MemoryDiskOptions = {}): MemoryDisk {
    this.#dead = true
    return new MemoryDisk(options, this.#files.afterCrash(draw))
  }

  /** The bytes of a file as processes see them. */
  contentOf(path: string): Buffer {
    return this.#files.inode(path).cached.toBuffer()
  }

  /** The paths of all files, as processes see them. */
  get paths(): readonly string[] {
    return [...this.#files.names.keys()].sort()
  }

  /** Durably changes a file without the log's knowledge, as an editor would. */
  overwrite(path: string, content: Uint8Array): void {
    this.#files.overwrite(path, content)
  }

  /**
   * Simulates bit rot: flips the bits of `mask` in one byte of a file, in the page cache and on the platter. Does
   * nothing beyond the end of the file.
   */
  rot(path: string, offset: number, mask: number): void {
    this.#files.inode(path).rot(offset, mask)
  }

  /** Removes a file without the log's knowledge. */
  erase(path: string): void {
    this.#files.erase(path)
  }

  makeDirectory(path: string): Promise<void> {
    return this.#operate({ kind: 'makeDirectory', path }, () => this.#files.makeDirectory(path))
  }

  list(path: string): Promise<readonly string[]> {
    return this.#operate({ kind: 'list', path }, () => this.#files.list(path))
  }

  openFile(path: string, options: OpenOptions = {}): Promise<DiskFile> {
    return this.#operate({ kind: 'open', path }, () => {
      return new MemoryFile(this.#host, path, this.#files.open(path, options), options.durable ?? false)
    })
  }

  rename(from: string, to: string): Promise<void> {
    return this.#operate({ kind: 'rename', path: from }, () => this.#files.rename(from, to))
  }

  remove(path: string): Promise<void> {
    return this.#operate({ kind: 'remove', path }, () => this.#files.remove(path))
  }

  syncDirectory(path: string): Promise<void> {
    const end = this.#files.beginSync(path)
    return this.#operate({ kind: 'syncDirectory', path }, (fate) => end(fate === 'lost'))
  }

  async lock(directory: string): Promise<() => Promise<void>> {
    if (this.#locks.has(directory)) throw new WalLockedError(directory, 1, `${directory}/lock`)
    this.#locks.add(directory)
    return async () => {
      this.#locks.delete(directory)
    }
  }

  #hasRoom(bytes: number): boolean {
    const { capacityBytes } = this.#options
    if (bytes <= 0 || capacityBytes === undefined) return true
    return this.#files.usedBytes + bytes <= capacityBytes
  }

  #operate<T>(details: OperationDetails, action: (fate: Fate) => T): Promise<T> {
    return new Promise((resolve, reject) => {
      const operation = { ...details, index: this.#operations }
      const fate = this.#fateOf(operation)
      this.#later(operation, () => {
        if (this.#dead) return this.#answerDead(() => reject(posixError('crash', details.path)))
        try {
          const result = this.#carryOut(operation, fate, action)
          if (this.#dead) return this.#answerDead(() => reject(posixError('crash', details.path)))
          resolve(result)
        } catch (error) {
          reject(error)
        }
      })
    })
  }

  #operateWrite(
    details: OperationDetails,
    begin: (fate: Fate) => void,
    end: (fate: Fate) => void,
    done: (error: Error | null) => void,
  ): void {
    const operation = { ...details, index: this.#operations }
    const wasDead = this.#dead
    const fate = this.#fateOf(operation)
    if (!wasDead) begin(fate)
    this.#later(operation, () => {
      let failure: Error | null = null
      try {
        if (!this.#dead) this.#carryOut(operation, fate, end)
      } catch (error) {
        failure = error as Error
      }
      if (this.#dead) return this.#answerDead(() => done(posixError('crash', details.path)))
      done(failure)
    })
  }

  #fateOf(operation: DiskOperation): Fate {
    if (this.#dead) return 'crash'
    this.#operations++
    const fate = this.#options.fate?.(operation) ?? 'done'
    this.#dead = fate === 'crash'
    return fate
  }

  /** Applies the effect of an operation that a crash did not interrupt. */
  #carryOut<T>(operation: DiskOperation, fate: Fate, action: (fate: Fate) => T): T {
    if (fate === 'EIO' || fate === 'ENOSPC') {
      // A failed write or sync has an effect too: it changes which bytes can still reach the platter.
      if (operation.kind === 'write' || operation.kind === 'sync') action(fate)
      throw posixError(fate, operation.path)
    }
    const result = action(fate)
    this.#options.onDone?.(operation)
    if (fate === 'crashAfter') this.#dead = true
    return result
  }

  #later(operation: DiskOperation, proceed: () => void): void {
    const { delay, delayWrite } = this.#options
    if (operation.kind === 'write' && delayWrite !== undefined) return delayWrite(proceed)
    if (delay !== undefined) return delay(operation, proceed)
    queueMicrotask(proceed)
  }

  #answerDead(reject: () => void): void {
    if (this.#options.whenDead !== 'silent') reject()
  }
}
