import { dirname } from 'node:path'
import { assert } from '../base/index.ts'
import { type Disk, type DiskFile, withFile, writeAll } from './disk.ts'

const DRAFT_SUFFIX = '.draft'
const PIECE_BYTES = 256 * 1024
const SYNC_EVERY_BYTES = 4 * 1024 * 1024

/**
 * A file that is written in pieces and is renamed only when it is complete and on disk. Until then its name ends in
 * `.draft`, so a file without that suffix is complete after any crash.
 *
 * Failures are those of the disk (an Error with a POSIX `code`). After one, discard the draft. After `EIO`, nothing
 * else on that disk can be trusted either.
 *
 * @example
 * const draft = await FileDraft.begin(disk, `${directory}/snapshot-12-3`)
 * for (const chunk of chunks) await draft.append(chunk)
 * await draft.publish()
 */
export class FileDraft {
  readonly #disk: Disk
  readonly #path: string
  readonly #file: DiskFile
  #length = 0
  #unsyncedBytes = 0
  #inFlight: Promise<void> | undefined
  #ended = false

  private constructor(disk: Disk, path: string, file: DiskFile) {
    this.#disk = disk
    this.#path = path
    this.#file = file
  }

  /** Begins an empty draft of the file `path` and deletes an older one. The directory must exist. */
  static async begin(disk: Disk, path: string): Promise<FileDraft> {
    const draft = draftPath(path)
    await removeIfThere(disk, draft)
    return new FileDraft(disk, path, await disk.openFile(draft, { create: true }))
  }

  /**
   * Continues the draft of an earlier run, or returns undefined when there is none. After a crash any of its bytes may
   * be lost or old. `check` gets all of them, in order and in pieces of at most 256 KiB, and returns how many of the
   * bytes so far are good. Later appends overwrite the rest.
   *
   * Every piece is written again: after a failed sync the page cache returns the right bytes but considers them clean,
   * so no later sync would write them (fsyncgate).
   */
  static async resume(
    disk: Disk,
    path: string,
    check: (piece: Buffer, offset: number) => number,
  ): Promise<FileDraft | undefined> {
    const file = await unlessMissing(disk.openFile(draftPath(path)))
    if (file === undefined) return undefined
    const draft = new FileDraft(disk, path, file)
    try {
      await readFrom(file, async (piece, offset) => {
        draft.#length = check(piece, offset)
        await writeAll(file, piece, offset)
      })
    } catch (error) {
      await draft.close()
      throw error
    }
    return draft
  }

  get length(): number {
    return this.#length
  }

  /** Appends `bytes`, which must not change before the promise resolves. */
  append(bytes: Uint8Array): Promise<void> {
    return this.#exclusively(async () => {
      await writeAll(this.#file, bytes, this.#length)
      this.#length += bytes.length
    })
  }

  /** Like `append`, but syncs every few MiB: beside a running log, one large sync at the end would delay its writes. */
  async appendGradually(bytes: Uint8Array): Promise<void> {
    await this.append(bytes)
    this.#unsyncedBytes += bytes.length
    if (this.#unsyncedBytes < SYNC_EVERY_BYTES) return
    this.#unsyncedBytes = 0
    await this.sync()
  }

  /** Syncs the draft's content and its name, so that `resume` finds them after a crash. */
  sync(): Promise<void> {
    return this.#exclusively(async () => {
      await this.#file.sync()
      await this.#disk.syncDirectory(dirname(this.#path))
    })
  }

  /** Renames the draft to `path`, replacing an existing file. When this resolves, name and content survive a crash. */
  async publish(): Promise<void> {
    await this.#exclusively(async () => {
      const size = await this.#file.size()
      assert(size === this.#length, 'a resumed draft must reach at least its earlier length before it is published')
      await this.#file.sync()
    })
    await this.close()
    await this.#disk.rename(draftPath(this.#path), this.#path)
    await this.#disk.syncDirectory(dirname(this.#path))
  }

  /** Closes the draft but keeps it for a later `resume`. A call in progress finishes first. */
  async close(): Promise<void> {
    if (this.#ended) return
    this.#ended = true
    await this.#inFlight?.catch(() => undefined)
    await this.#file.close()
  }

  /** Deletes the draft. */
  async discard(): Promise<void> {
    await this.close()
    await removeIfThere(this.#disk, draftPath(this.#path))
  }

  async #exclusively(action: () => Promise<void>): Promise<void> {
    assert(!this.#ended && this.#inFlight === undefined, 'calls to a draft do not overlap, and none follows its end')
    this.#inFlight = action()
    try {
      await this.#inFlight
    } finally {
      this.#inFlight = undefined
    }
  }
}

/** Lists a directory: complete files, and drafts separately, without their suffix. A missing directory is empty. */
export async function listFiles(
  disk: Disk,
  directory: string,
): Promise<{ readonly files: readonly string[]; readonly drafts: readonly string[] }> {
  const names = [...((await unlessMissing(disk.list(directory))) ?? [])].sort()
  return {
    files: names.filter((name) => !name.endsWith(DRAFT_SUFFIX)),
    drafts: names.filter((name) => name.endsWith(DRAFT_SUFFIX)).map((name) => name.slice(0, -DRAFT_SUFFIX.length)),
  }
}

/**
 * Reads a file from `offset` on, in order and in pieces of at most `pieceBytes`, and waits for `visit` before it reads
 * the next one. Each piece has its own memory. Resolves to the offset at which the file ended.
 */
export async function readPieces(
  disk: Disk,
  path: string,
  visit: (piece: Buffer, offset: number) => void | Promise<void>,
  { offset = 0, pieceBytes = PIECE_BYTES }: { readonly offset?: number; readonly pieceBytes?: number } = {},
): Promise<number> {
  return await withFile(disk, path, (file) => readFrom(file, visit, offset, pieceBytes))
}

/** Durably writes a file with `fill`. A crash or a failure leaves the old file or the whole new one. */
export async function writeDrafted<T>(disk: Disk, path: string, fill: (draft: FileDraft) => Promise<T>): Promise<T> {
  const draft = await FileDraft.begin(disk, path)
  try {
    const result = await fill(draft)
    await draft.publish()
    return result
  } catch (error) {
    // The original error says more than a failure of the clean-up.
    await draft.discard().catch(() => undefined)
    throw error
  }
}

/** Atomically writes a small file. */
export function writeWhole(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  return writeDrafted(disk, path, (draft) => draft.append(bytes))
}

/** Reads a small file. */
export async function readWhole(disk: Disk, path: string): Promise<Buffer> {
  const pieces: Buffer[] = []
  await readPieces(disk, path, (piece) => void pieces.push(piece))
  return Buffer.concat(pieces)
}

/** Durably removes a file, so that it is still gone after a crash. A missing file is not an error. */
export async function removeDurably(disk: Disk, path: string): Promise<void> {
  await removeIfThere(disk, path)
  // Also when the file was missing: an earlier removal may not be on disk yet.
  await disk.syncDirectory(dirname(path))
}

/** Deletes the draft of the file `path` that an earlier run left. */
export async function removeDraft(disk: Disk, path: string): Promise<void> {
  await removeIfThere(disk, draftPath(path))
}

function draftPath(path: string): string {
  return `${path}${DRAFT_SUFFIX}`
}

async function readFrom(
  file: DiskFile,
  visit: (piece: Buffer, offset: number) => void | Promise<void>,
  offset = 0,
  pieceBytes = PIECE_BYTES,
): Promise<number> {
  for (let at = offset; ;) {
    const piece = Buffer.allocUnsafeSlow(pieceBytes)
    const count = await file.read(piece, at)
    if (count === 0) return at
    await visit(piece.subarray(0, count), at)
    at += count
  }
}

async function removeIfThere(disk: Disk, path: string): Promise<void> {
  await unlessMissing(disk.remove(path))
}

async function unlessMissing<T>(action: Promise<T>): Promise<T | undefined> {
  try {
    return await action
  } catch (error) {
    if ((error as NodeJS.ErrnoException | null)?.code === 'ENOENT') return undefined
    throw error
  }
}
