import type { Disk, DiskFile } from '../../../wal/index.ts'
import type { SnapshotHeader } from '../../decision-log/index.ts'
import { SnapshotParser, SnapshotVersionError } from '../../decision-log/index.ts'
import { BackupDamagedError } from './errors.ts'

const READ_BYTES = 256 * 1024

/** Reads a backup with limited memory. Its format is that of a snapshot (snapshot-format.ts). */
export class BackupReader {
  readonly #path: string
  readonly #file: DiskFile
  readonly #pieces: Uint8Array[] = []
  readonly #parser = new SnapshotParser((content) => this.#pieces.push(Uint8Array.from(content)))
  #offset = 0
  #isOver = false

  private constructor(path: string, file: DiskFile) {
    this.#path = path
    this.#file = file
  }

  /** Opens the file and reads its header. @throws BackupDamagedError, SnapshotVersionError, and disk errors */
  static async open(disk: Disk, path: string): Promise<BackupReader> {
    const reading = new BackupReader(path, await disk.openFile(path))
    try {
      while (reading.#parser.header === undefined) await reading.#readMore()
      return reading
    } catch (error) {
      await reading.close()
      throw error
    }
  }

  get header(): SnapshotHeader {
    return this.#parser.header!
  }

  /** The number of bytes read so far. */
  get offset(): number {
    return this.#offset
  }

  /**
   * The next checked piece of the state; undefined after the last one, when the whole file has been checked.
   *
   * @throws BackupDamagedError
   */
  async next(): Promise<Uint8Array | undefined> {
    while (this.#pieces.length === 0 && !this.#isOver) await this.#readMore()
    return this.#pieces.shift()
  }

  close(): Promise<void> {
    return this.#file.close()
  }

  async #readMore(): Promise<void> {
    const bytes = Buffer.allocUnsafe(READ_BYTES)
    const count = await this.#file.read(bytes, this.#offset)
    this.#offset += count
    if (count > 0) this.#parser.push(bytes.subarray(0, count))
    else this.#isOver = true
    const fault = count > 0 ? this.#parser.fault : this.#parser.end()
    if (fault?.kind === 'otherVersion') throw new SnapshotVersionError(this.#path, fault.what)
    if (fault !== undefined) throw new BackupDamagedError(this.#path, `at byte ${fault.offset} ${fault.what}`)
  }
}
