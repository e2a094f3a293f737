import { dirname } from 'node:path'
import type { OpenOptions } from '../../src/wal/disk.ts'
import { type Draw, posixError } from './memory-faults.ts'
import { Inode } from './memory-file.ts'

interface NameChange {
  readonly directory: string
  readonly apply: (names: Map<string, Inode>) => void
  /** Another change without which this one does not survive a crash. */
  readonly after?: NameChange | undefined
}

/**
 * Files in memory: the names that processes see, and those that survive a power failure. It knows no time and no faults.
 * MemoryDisk adds those of a test's script, and the simulator's disk those of a seed.
 */
export class MemoryFileSystem {
  readonly #directories: Set<string>
  readonly #names: Map<string, Inode>
  readonly #syncedNames: Map<string, Inode>
  /** Changes of names that no directory sync has confirmed. A crash keeps the first few of them, and any of the others. */
  #unsyncedChanges: NameChange[] = []

  constructor(directories: Iterable<string> = ['/'], names: ReadonlyMap<string, Inode> = new Map()) {
    this.#directories = new Set(directories)
    this.#names = new Map(names)
    this.#syncedNames = new Map(names)
  }

  /** All files by their paths, as processes see them. */
  get names(): ReadonlyMap<string, Inode> {
    return this.#names
  }

  get usedBytes(): number {
    let used = 0
    for (const inode of this.#names.values()) used += inode.cached.length
    return used
  }

  /** The files after a power failure: only synced changes are certain to survive; `draw` decides about the others. */
  afterCrash(draw: Draw): MemoryFileSystem {
    const names = new Map(this.#syncedNames)
    const kept = draw(this.#unsyncedChanges.length + 1)
    // Journaling file systems keep this order, but none guarantees it.
    const lost = new Set<NameChange>()
    for (const [index, change] of this.#unsyncedChanges.entries()) {
      if (index < kept || (draw(3) === 2 && !lost.has(change.after ?? change))) change.apply(names)
      else lost.add(change)
    }
    const inodes = new Map([...new Set(names.values())].map((inode) => [inode, inode.afterCrash(draw)]))
    for (const [path, inode] of names) names.set(path, inodes.get(inode)!)
    return new MemoryFileSystem(this.#directories, names)
  }

  makeDirectory(path: string): void {
    for (let at = path; !this.#directories.has(at); at = dirname(at)) this.#directories.add(at)
  }

  list(path: string): readonly string[] {
    if (!this.#directories.has(path)) throw posixError('ENOENT', path)
    const paths = [...this.#directories, ...this.#names.keys()]
    return paths.filter((other) => other !== '/' && dirname(other) === path).map((other) => nameIn(path, other))
  }

  open(path: string, { create }: OpenOptions): Inode {
    if (create) this.#create(path)
    return this.inode(path)
  }

  inode(path: string): Inode {
    const inode = this.#names.get(path)
    if (inode === undefined) throw posixError('ENOENT', path)
    return inode
  }

  rename(from: string, to: string): void {
    const inode = this.inode(from)
    this.#checkDirectory(to)
    if (dirname(from) !== dirname(to)) {
      // Two directories, of which each is synced by itself; but a crash never leaves neither name.
      const added = this.#change(to, (names) => names.set(to, inode))
      this.#change(from, (names) => names.delete(from), added)
      return
    }
    this.#change(to, (names) => {
      names.delete(from)
      names.set(to, inode)
    })
  }

  remove(path: string): void {
    this.inode(path)
    this.#change(path, (names) => names.delete(path))
  }

  /**
   * Begins the sync of a directory, which misses the changes that happen while it is in progress. Returns the function that
   * ends it. After a lost sync the changes never become durable.
   */
  beginSync(directory: string): (isLost?: boolean) => void {
    const covered = this.#unsyncedChanges.filter((change) => change.directory === directory)
    return (isLost = false) => {
      const left = covered.filter((change) => this.#unsyncedChanges.includes(change))
      if (!isLost) for (const change of left) change.apply(this.#syncedNames)
      this.#unsyncedChanges = this.#unsyncedChanges.filter((change) => !left.includes(change))
    }
  }

  overwrite(path: string, content: Uint8Array): void {
    this.makeDirectory(dirname(path))
    const inode = Inode.of(content)
    this.#names.set(path, inode)
    this.#syncedNames.set(path, inode)
  }

  erase(path: string): void {
    this.#names.delete(path)
    this.#syncedNames.delete(path)
  }

  #checkDirectory(path: string): void {
    if (!this.#directories.has(dirname(path))) throw posixError('ENOENT', path)
  }

  #create(path: string): void {
    if (this.#names.has(path)) throw posixError('EEXIST', path)
    this.#checkDirectory(path)
    const inode = new Inode()
    this.#change(path, (names) => names.set(path, inode))
  }

  #change(path: string, apply: (names: Map<string, Inode>) => void, after?: NameChange): NameChange {
    const change = { directory: dirname(path), apply, after }
    apply(this.#names)
    this.#unsyncedChanges.push(change)
    return change
  }
}

function nameIn(directory: string, path: string): string {
  return path.slice(directory === '/' ? 1 : directory.length + 1)
}
