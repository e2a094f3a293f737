import { assert, type Clock, type ClusterId, hit } from '../../../base/index.ts'
import type { LogIndex, SnapshotPosition, Term } from '../../../protocol/index.ts'
import { type Disk, listFiles, readPieces, removeDraft, removeDurably, writeDrafted } from '../../../wal/index.ts'
import type { SnapshotHeader } from '../../decision-log/index.ts'
import {
  decodeFooter,
  EMPTY_POSITION,
  encodeSnapshot,
  FOOTER_BYTES,
  type PieceSource,
  SnapshotDamagedError,
  SnapshotParser,
  SnapshotVersionError,
  snapshotIdOf,
  TimeSlicer,
} from '../../decision-log/index.ts'

const FILE_NAME = /^snapshot-(\d{1,16})-(\d{1,16})(?:-([0-9a-f]{1,14}))?\.snap$/

/** A complete snapshot on disk, checked at least once since this node started. */
export interface StoredSnapshot {
  readonly name: string
  readonly header: SnapshotHeader
  readonly fileBytes: number
  readonly snapshotId: number
}

export interface SnapshotStoreOptions {
  readonly disk: Disk
  /** Created if it is missing. */
  readonly directory: string
  readonly clusterId: ClusterId
  readonly clock: Clock
  /** Default setImmediate. */
  readonly later?: ((task: () => void) => void) | undefined
}

/** A file with a snapshot's name that is not a valid snapshot. */
export interface DamagedSnapshot {
  readonly position: SnapshotPosition
  readonly error: SnapshotDamagedError
  /** Set when the header is valid. */
  readonly header: SnapshotHeader | undefined
}

/**
 * The snapshot files of one node. snapshot-format.ts describes their bytes.
 *
 * 1. A file gets its final name only when it is complete and on disk, so an invalid one is damaged.
 * 2. `newest` is the newest valid one. Only `prune` removes older files, when a newer one is durable.
 * 3. A retained file (it is being sent) stays until it is released.
 *
 * Disk errors pass through unchanged (an Error with a POSIX `code`).
 */
export class SnapshotStore {
  readonly #options: SnapshotStoreOptions
  readonly #slices: TimeSlicer
  readonly #retained = new Map<string, number>()
  #newest: StoredSnapshot | undefined
  /** Files that were invalid at the start, newest first. */
  damaged: readonly DamagedSnapshot[] = []

  private constructor(options: SnapshotStoreOptions) {
    this.#options = options
    this.#slices = new TimeSlicer(options.clock, options.later ?? setImmediate)
  }

  /**
   * Finds the newest valid snapshot by reading each completely, and deletes unfinished ones that this node was taking.
   * Unfinished ones that it was receiving are kept, because the leader may still send the rest.
   *
   * @throws SnapshotVersionError
   */
  static async open(options: SnapshotStoreOptions): Promise<SnapshotStore> {
    const store = new SnapshotStore(options)
    const { disk, directory } = options
    await disk.makeDirectory(directory)
    // A rename or removal of the previous run may not be on disk yet.
    await disk.syncDirectory(directory)
    const { files, drafts } = await listFiles(disk, directory)
    for (const draft of drafts) {
      if (parseSnapshotName(draft)?.snapshotId === undefined) await removeDraft(disk, store.pathOf(draft))
    }
    await store.#findNewest(files)
    return store
  }

  get newest(): StoredSnapshot | undefined {
    return this.#newest
  }

  /** The last entry that the newest snapshot covers. */
  get position(): SnapshotPosition {
    return this.#newest?.header.position ?? EMPTY_POSITION
  }

  get disk(): Disk {
    return this.#options.disk
  }

  get clusterId(): ClusterId {
    return this.#options.clusterId
  }

  pathOf(name: string): string {
    return `${this.#options.directory}/${name}`
  }

  /**
   * Writes a snapshot in slices. When this resolves, it is durable and the newest one, unless a newer one came
   * meanwhile.
   *
   * @param ready must resolve before the file gets its final name
   */
  async take(header: SnapshotHeader, state: PieceSource, ready: () => Promise<void>): Promise<StoredSnapshot> {
    const name = takenName(header.position)
    // If a newer snapshot is installed meanwhile, `prune` must not remove this one before it is renamed.
    this.retain({ name })
    try {
      const written = await writeDrafted(this.disk, this.pathOf(name), async (draft) => {
        let last: Buffer | undefined
        for await (last of encodeSnapshot(header, state, this.#slices)) await draft.appendGradually(last)
        await ready()
        hit('raft.snapshot.written')
        const { total } = decodeFooter(last!.subarray(-FOOTER_BYTES))
        return { fileBytes: draft.length, snapshotId: snapshotIdOf(total, draft.length) }
      })
      hit('raft.snapshot.named')
      return this.adopt({ name, header, ...written })
    } finally {
      this.release({ name })
    }
  }

  /**
   * Reads a received and published snapshot. It becomes the newest one only with `adopt`.
   *
   * @throws SnapshotDamagedError
   */
  async readReceived(
    position: SnapshotPosition,
    snapshotId: number,
    onContent: (content: Buffer) => void,
  ): Promise<StoredSnapshot> {
    const newest = this.#newest
    const isNewest = newest?.snapshotId === snapshotId && newest.header.position.index === position.index
    const name = isNewest ? newest.name : receivedName(position, snapshotId)
    return await this.check(name, position, onContent)
  }

  /** Makes a snapshot the newest one, unless a newer one came meanwhile. */
  adopt(snapshot: StoredSnapshot): StoredSnapshot {
    if (snapshot.header.position.index >= this.position.index) this.#newest = snapshot
    return snapshot
  }

  /** Reads a whole snapshot in slices and passes its checked content to `onContent`. @throws SnapshotDamagedError */
  async read(snapshot: StoredSnapshot, onContent: (content: Buffer) => void = () => {}): Promise<void> {
    await this.check(snapshot.name, snapshot.header.position, onContent)
  }

  /** Reads a whole file in slices. @throws SnapshotDamagedError, SnapshotVersionError */
  async check(
    name: string,
    position: SnapshotPosition,
    onContent: (content: Buffer) => void = () => {},
  ): Promise<StoredSnapshot> {
    const path = this.pathOf(name)
    const parser = new SnapshotParser(onContent)
    const fileBytes = await readPieces(
      this.#options.disk,
      path,
      async (piece) => {
        parser.push(piece)
        await this.#slices.pause()
      },
      // Small enough for one slice, because its whole content is passed on at once.
      { pieceBytes: 64 * 1024 },
    )
    const fault = parser.end()
    if (fault?.kind === 'otherVersion') throw new SnapshotVersionError(path, fault.what)
    if (fault !== undefined) throw new SnapshotDamagedError(path, `at byte ${fault.offset} ${fault.what}`)
    const header = parser.header!
    this.#checkHeader(path, header, position)
    return { name, header, fileBytes, snapshotId: parser.snapshotId! }
  }

  /** Durably removes snapshots that are older than the newest one, including unfinished ones. */
  async prune(): Promise<void> {
    const { disk, directory } = this.#options
    const { files, drafts } = await listFiles(disk, directory)
    for (const name of files) {
      if (this.#isOutdated(name) && !this.#retained.has(name)) await removeDurably(disk, this.pathOf(name))
    }
    for (const name of drafts) {
      if (this.#isOutdated(name) && !this.#retained.has(name)) await removeDraft(disk, this.pathOf(name))
    }
  }

  /** Protects the file from `prune`. */
  retain({ name }: Pick<StoredSnapshot, 'name'>): void {
    this.#retained.set(name, (this.#retained.get(name) ?? 0) + 1)
  }

  release({ name }: Pick<StoredSnapshot, 'name'>): void {
    const count = this.#retained.get(name)
    assert(count !== undefined, 'only a retained snapshot is released')
    if (count === 1) this.#retained.delete(name)
    else this.#retained.set(name, count - 1)
  }

  #isOutdated(name: string): boolean {
    const parsed = parseSnapshotName(name)
    const newest = this.#newest
    if (parsed === undefined || newest === undefined || name === newest.name) return false
    return parsed.position.index <= newest.header.position.index
  }

  async #findNewest(files: readonly string[]): Promise<void> {
    const candidates = files.flatMap((name) => {
      const parsed = parseSnapshotName(name)
      return parsed === undefined ? [] : [{ name, position: parsed.position }]
    })
    candidates.sort((a, b) => b.position.index - a.position.index)
    const damaged: DamagedSnapshot[] = []
    for (const { name, position } of candidates) {
      try {
        this.#newest = await this.check(name, position)
        break
      } catch (error) {
        if (!(error instanceof SnapshotDamagedError)) throw error
        damaged.push({ position, error, header: await this.#readableHeader(name, position) })
      }
    }
    this.damaged = damaged
  }

  async #readableHeader(name: string, { index }: SnapshotPosition): Promise<SnapshotHeader | undefined> {
    const parser = new SnapshotParser()
    await readPieces(this.#options.disk, this.pathOf(name), (piece) => parser.push(piece))
    const { header } = parser
    const isOurs = header?.clusterId === this.#options.clusterId && header.position.index === index
    return isOurs ? header : undefined
  }

  #checkHeader(path: string, header: SnapshotHeader, position: SnapshotPosition): void {
    if (header.clusterId !== this.#options.clusterId)
      throw new SnapshotDamagedError(path, `it belongs to cluster ${header.clusterId}`)
    const { index, term } = header.position
    if (index !== position.index || term !== position.term)
      throw new SnapshotDamagedError(path, `it covers entry ${index} of term ${term}, which does not match its name`)
  }
}

/** Opens the snapshots of a node's data directory. */
export function openSnapshots(options: SnapshotStoreOptions): Promise<SnapshotStore> {
  return SnapshotStore.open({ ...options, directory: `${options.directory}/snapshots` })
}

/** The file name of a snapshot that this node took: `snapshot-<index>-<term>.snap`. */
export function takenName({ index, term }: SnapshotPosition): string {
  return `snapshot-${index}-${term}.snap`
}

/**
 * The file name of a snapshot that a leader sent. It contains the snapshot's id, because each node takes its own
 * snapshots.
 */
export function receivedName({ index, term }: SnapshotPosition, snapshotId: number): string {
  return `snapshot-${index}-${term}-${snapshotId.toString(16)}.snap`
}

/** Parses a snapshot's file name. Returns undefined for other files. */
function parseSnapshotName(
  name: string,
): { readonly position: SnapshotPosition; readonly snapshotId: number | undefined } | undefined {
  const match = FILE_NAME.exec(name)
  if (match === null) return undefined
  const position = { index: Number(match[1]) as LogIndex, term: Number(match[2]) as Term }
  return { position, snapshotId: match[3] === undefined ? undefined : Number.parseInt(match[3], 16) }
}
