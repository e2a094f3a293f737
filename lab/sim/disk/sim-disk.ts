import { dirname } from 'node:path'
import type { Prng } from '../../../src/base/index.ts'
import { type Disk, type DiskFile, type OpenOptions, WalLockedError } from '../../../src/wal/index.ts'
import { posixError } from '../../fakes/memory-faults.ts'
import { Inode } from '../../fakes/memory-file.ts'
import { MemoryFileSystem } from '../../fakes/memory-file-system.ts'
import type { Process } from '../kernel/process.ts'
import type { Death } from '../kernel/types.ts'
import { type DiskConditions, type DiskOperation, type DiskOperationKind, HEALTHY } from './conditions.ts'
import { SimFile } from './sim-file.ts'

/** The part of the world that a disk uses. */
export interface DiskWorld {
  schedule(process: Process, delayMs: number, task: () => void): unknown
}

/** A process that uses the disk. It may be dead: see Process.alive. */
interface DiskUser {
  readonly process: Process
}

/** Decides the fate of the next operation; see SimDisk.trap. */
export type DiskTrap = (operation: DiskOperation) => 'done' | 'never' | 'EIO'

/**
 * One machine's disk. It survives the processes that use it, and distinguishes what they see from what a power loss
 * keeps.
 *
 * - kill -9 does not affect the page cache: the next process sees everything that was written.
 * - A power loss keeps durable data, any part of each unconfirmed write, and any of the unconfirmed names.
 * - After a failed write or sync, its bytes remain readable but never become durable, as on Linux.
 */
export class SimDisk {
  conditions: DiskConditions = HEALTHY
  /** Called before each operation. It can end the process in the middle of one. */
  trap: DiskTrap | undefined
  /** The next durable write goes to the wrong place: its offset changes by this many bytes. */
  misdirectBy: number | undefined
  onMisdirected: ((path: string, from: number, to: number) => void) | undefined
  /** The number of operations that failed because of an error or a full disk. */
  errorsGiven = 0
  readonly #world: DiskWorld
  readonly #prng: Prng
  #files = new MemoryFileSystem()
  readonly #locks = new Map<string, DiskUser>()

  constructor(world: DiskWorld, prng: Prng) {
    this.#world = world
    this.#prng = prng
  }

  /** The disk as one process sees it. After the process's death, none of its operations completes. */
  attach(process: Process): Disk {
    return {
      makeDirectory: (path) => this.run(process, 'makeDirectory', path, () => this.#files.makeDirectory(path)),
      list: (path) => this.run(process, 'list', path, () => this.#files.list(path)),
      openFile: (path, options) => this.#open(process, path, options),
      rename: (from, to) => this.run(process, 'rename', from, () => this.#files.rename(from, to)),
      remove: (path) => this.run(process, 'remove', path, () => this.#files.remove(path)),
      syncDirectory: (path) => this.run(process, 'syncDirectory', path, this.#files.beginSync(path)),
      lock: (directory) => this.run(process, 'lock', directory, () => this.#lock(process, directory)),
    }
  }

  /** Applies the effect of a process's death to the data. */
  processDied(death: Death): void {
    this.misdirectBy = undefined
    if (death === 'power') this.#files = this.#files.afterCrash((bound) => this.#prng.below(bound))
  }

  /** Replaces all files by those that the processes of another disk see now. */
  copyFrom(other: SimDisk): void {
    const names = new Map([...other.#files.names].map(([path, { cached }]) => [path, new Inode(cached.copy())]))
    this.#files = new MemoryFileSystem(['/'], names)
    for (const path of names.keys()) this.#files.makeDirectory(dirname(path))
  }

  /** The files in a directory with their durable content, for faults and checks. */
  *files(directory: string): Iterable<readonly [string, Inode]> {
    for (const [path, inode] of this.#files.names) if (dirname(path) === directory) yield [path, inode]
  }

  // ------------------------------------------------------------- for its files

  /** Runs an operation with its duration and settles its promise, unless the process is gone by then. */
  run<T>(process: Process, kind: DiskOperationKind, path: string, action: () => T): Promise<T> {
    return new Promise((resolve, reject) => {
      const fate = this.fate(process, kind, path)
      if (fate === 'never') return
      this.after(process, () => {
        if (fate === 'EIO') return reject(posixError('EIO', path))
        try {
          resolve(action())
        } catch (error) {
          reject(error)
        }
      })
    })
  }

  /** The fate of an operation that begins now. `never`: the process has just died. */
  fate(process: Process, kind: DiskOperationKind, path: string): 'done' | 'never' | 'EIO' {
    if (!process.alive) return 'never'
    process.trap?.('disk')
    const fate = process.alive ? (this.trap?.({ kind, path }) ?? 'done') : 'never'
    if (!process.alive || fate === 'never') return 'never'
    const { writeError, readError } = this.conditions
    const chance = changesDisk(kind) ? writeError : kind === 'read' || kind === 'open' ? readError : 0
    if (fate === 'done' && (chance === 0 || !this.#prng.chance(chance))) return 'done'
    this.errorsGiven++
    return 'EIO'
  }

  after(process: Process, task: () => void): void {
    const { latencyMs, jitterMs, spike, spikeMs } = this.conditions
    let delayMs = latencyMs + (jitterMs * this.#prng.uint32()) / 2 ** 32
    if (spike > 0 && this.#prng.chance(spike)) delayMs += this.#prng.below(spikeMs)
    this.#world.schedule(process, delayMs, task)
  }

  hasRoom(bytes: number): boolean {
    if (bytes <= 0 || this.conditions.capacityBytes === Number.POSITIVE_INFINITY) return true
    if (this.usedBytes + bytes <= this.conditions.capacityBytes) return true
    this.errorsGiven++
    return false
  }

  get usedBytes(): number {
    return this.#files.usedBytes
  }

  // ---------------------------------------------------------------- operations

  #open(process: Process, path: string, options: OpenOptions = {}): Promise<DiskFile> {
    return this.run(process, 'open', path, () => {
      return new SimFile(this, process, path, this.#files.open(path, options), options.durable ?? false)
    })
  }

  #lock(process: Process, directory: string): () => Promise<void> {
    const holder = this.#locks.get(directory)
    if (holder?.process.alive === true) throw new WalLockedError(directory, holder.process.number, `${directory}/lock`)
    const mine = { process }
    this.#locks.set(directory, mine)
    return async () => {
      if (this.#locks.get(directory) === mine) this.#locks.delete(directory)
    }
  }
}

function changesDisk(kind: DiskOperationKind): boolean {
  return kind === 'write' || kind === 'sync' || kind === 'syncDirectory' || kind === 'rename' || kind === 'preallocate'
}
