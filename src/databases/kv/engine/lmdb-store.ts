import { chmod, mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import type { RootDatabase } from 'lmdb'
import { toError } from '../../../base/index.ts'
import type { Span } from '../locks/index.ts'
import { KvStoreFailedError } from './errors.ts'
import type { KvStore, StoreChange } from './store.ts'

/** The key of the mark; no stored key begins with a zero. */
const MARK_KEY = '\0mark'
const CRC_BYTES = 4
/** Limit of keys per LMDB transaction, because each blocks the event loop for about 5 µs. */
const SLICE_KEYS = 500

/**
 * Stores data in LMDB, a copy-on-write B+ tree in one memory-mapped file. It needs no recovery and can be larger than
 * memory. Why LMDB: docs/internals/disk.md.
 *
 *     a value in LMDB    | value | crc32 u32 |
 *
 * LMDB has no checksums. Ours covers key and value, so it detects damaged values and values under a wrong key.
 */
export class LmdbStore implements KvStore {
  readonly #db: RootDatabase<Buffer, Buffer>
  readonly #file: string

  private constructor(db: RootDatabase<Buffer, Buffer>, file: string) {
    this.#db = db
    this.#file = file
  }

  /** Opens `data.mdb` in the directory; creates both if they are missing. @throws KvStoreFailedError */
  static async open(directory: string): Promise<LmdbStore> {
    const file = join(directory, 'data.mdb')
    try {
      // Loaded on use, so that other processes need not install it.
      const { open } = await import(/* webpackIgnore: true */ 'lmdb')
      await mkdir(directory, { recursive: true })
      // Only for the owner, like the log. The directory may exist with wider permissions.
      await chmod(directory, 0o700)
      // Without overlappingSync, a write is on disk when its promise resolves.
      const options = { path: file, noSubdir: true, overlappingSync: false, maxReaders: 16 } as const
      const db = open<Buffer, Buffer>({ ...options, encoding: 'binary', keyEncoding: 'binary' })
      await chmod(file, 0o600)
      return new LmdbStore(db, file)
    } catch (error) {
      throw new KvStoreFailedError(
        `${file} can't be opened (is the package lmdb installed?): ${toError(error).message}`,
        { cause: error },
      )
    }
  }

  get mark(): Buffer | undefined {
    return this.get(MARK_KEY)
  }

  get(key: string): Buffer | undefined {
    const bytes = Buffer.from(key, 'latin1')
    const stored = this.#db.getBinary(bytes)
    return stored === undefined ? undefined : this.#checked(bytes, stored)
  }

  *entries({ from, to }: Span): Generator<readonly [string, Buffer]> {
    const end = to === undefined ? {} : { end: Buffer.from(to, 'latin1') }
    for (const { key, value } of this.#db.getRange({ start: Buffer.from(from, 'latin1'), ...end })) {
      yield [key.toString('latin1'), this.#checked(key, value)]
    }
  }

  async write({ effects, removed, mark }: StoreChange): Promise<void> {
    try {
      const slice: (readonly [Buffer, Buffer | undefined])[] = []
      for (const change of this.#changes(effects, removed)) {
        slice.push(change)
        if (slice.length === SLICE_KEYS) await this.#commit(slice.splice(0))
      }
      slice.push([Buffer.from(MARK_KEY, 'latin1'), mark])
      await this.#commit(slice)
      // Reads in one turn of the event loop share a snapshot, which may be older than this write.
      this.#db.resetReadTxn()
    } catch (error) {
      throw new KvStoreFailedError(`${this.#file} can't be written: ${toError(error).message}`, { cause: error })
    }
  }

  close(): Promise<void> {
    return this.#db.close()
  }

  *#changes(
    effects: StoreChange['effects'],
    removed: Span | undefined,
  ): Generator<readonly [Buffer, Buffer | undefined]> {
    for (const key of removed === undefined ? [] : this.#keys(removed)) yield [key, undefined]
    for (const [key, value] of effects) yield [Buffer.from(key, 'latin1'), value]
  }

  /** Collects all keys first, because the data must not change while LMDB iterates. */
  #keys({ from, to }: Span): Buffer[] {
    const end = to === undefined ? {} : { end: Buffer.from(to, 'latin1') }
    return [...this.#db.getKeys({ start: Buffer.from(from, 'latin1'), ...end })]
  }

  /** Runs one LMDB transaction, in its own thread; resolves when it is on disk. */
  async #commit(slice: readonly (readonly [Buffer, Buffer | undefined])[]): Promise<void> {
    try {
      const batch = this.#db.batch(() => {
        for (const [key, value] of slice) {
          if (value === undefined) void this.#db.remove(key)
          else void this.#db.put(key, sealed(key, value))
        }
      })
      // LMDB reports an error through a second promise, created at the end of this turn. Unhandled, it would end the
      // process.
      setImmediate(() => this.#db.committed.then(ignore, ignore))
      await batch
    } catch (error) {
      // LMDB provides the cause as a rejected promise.
      await (error as { commitError?: Promise<never> }).commitError
      throw error
    }
  }

  #checked(key: Buffer, stored: Buffer): Buffer {
    const value = stored.subarray(0, Math.max(0, stored.length - CRC_BYTES))
    if (stored.length < CRC_BYTES || stored.readUInt32BE(value.length) !== crc32(value, crc32(key))) {
      throw new KvStoreFailedError(`${this.#file}: the value of key ${key.toString('hex')} (in hex) is damaged`)
    }
    return Buffer.from(value)
  }
}

function sealed(key: Buffer, value: Buffer): Buffer {
  const stored = Buffer.allocUnsafe(value.length + CRC_BYTES)
  value.copy(stored)
  stored.writeUInt32BE(crc32(value, crc32(key)), value.length)
  return stored
}

function ignore(): void {}
