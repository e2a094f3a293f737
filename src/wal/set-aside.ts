import { assert, ConcordatError, toError } from '../base/index.ts'
import type { Disk } from './disk.ts'
import { type WalDamagedError, WalFailedError, WalIdentityError, WalVersionError } from './errors.ts'
import { FORMAT_MAJOR, SEGMENT_BYTES_MAX, type SegmentHeader } from './format.ts'
import { firstContent } from './make-log.ts'
import {
  asidePath,
  describeIdentity,
  isAside,
  logDirectory,
  makeSegment,
  readAnyHeader,
  removeUnfinished,
  segmentNumber,
  segmentPath,
  type WalIdentity,
} from './segment.ts'
import { newStoreId, segmentBytesOf, type WalOptions, type WalRecord } from './wal-options.ts'

/** The options of `setAsideDamagedLog`, with the same values as for Wal.open. */
export interface SetAsideOptions
  extends Pick<WalOptions, 'disk' | 'directory' | 'identity' | 'segmentBytesMax' | 'random'> {
  /**
   * The first records of the fresh log, which must include the owner's record that the node lost its votes and entries.
   * The log is created together with them, so no crash leaves a log that looks as if nothing had been lost.
   */
  readonly firstRecords: readonly WalRecord[]
}

export interface SetAside {
  /**
   * The store id of the damaged log, unless none of its headers was readable. Then the peers see an unknown directory
   * under a known node id.
   */
  readonly storeId: string
  /** The directory with the damaged files. */
  readonly movedTo: string
}

/**
 * Moves the files of a log that Wal.open found damaged into a subdirectory `damaged-<n>`, and replaces them with a
 * fresh log. That log keeps the store id and begins with `firstRecords`. Nothing is deleted. The owner must make sure
 * that a node that forgot votes and entries does no harm.
 *
 * 1. The directory `damaged-<n>` is created.
 * 2. The fresh log's first segment is written completely as `<number>.aside`. While such a file exists, Wal.open
 *    refuses.
 * 3. All segments are moved, and both directories synced.
 * 4. `<number>.aside` is renamed to a segment: from then on there is a log again.
 *
 * A crash at any step leaves either a directory that Wal.open refuses with WalDamagedError, or the fresh log. A second
 * call continues where the first one stopped. Numbers and positions of the fresh log are above all older ones, so no
 * part of the damaged log can validate in it.
 *
 * @param damage the error thrown by Wal.open
 * @throws WalLockedError, WalIdentityError, WalVersionError, WalFailedError
 */
export async function setAsideDamagedLog(options: SetAsideOptions, damage: WalDamagedError): Promise<SetAside> {
  const { disk, directory } = options
  assert(damage.file.startsWith(`${directory}/`), 'the damage is in the given directory')
  assert(options.firstRecords.length > 0, 'a fresh log begins with the reason for it')
  const release = await disk.lock(directory)
  try {
    return await setAside(options)
  } catch (error) {
    if (error instanceof ConcordatError || toError(error).name === 'InvariantError') throw error
    throw new WalFailedError(`${directory} could not be set aside: ${toError(error).message}`, { cause: error })
  } finally {
    await release().catch(() => undefined)
  }
}

async function setAside(options: SetAsideOptions): Promise<SetAside> {
  const { disk, directory } = options
  const names = await disk.list(directory)
  const last = lastDamaged(names)
  // An interrupted run creates its directory before its segment, so its directory is the last one.
  const interrupted = last > 0 && names.some(isAside)
  const survey = await HeaderSurvey.of(options, interrupted ? [directory, damagedPath(directory, last)] : [directory])
  await removeUnfinished(disk, directory)
  const movedTo = interrupted ? damagedPath(directory, last) : await nextDamaged(disk, directory, last)
  await disk.makeDirectory(movedTo)
  const fresh = survey.prepared ?? (await prepare(options, survey, names.filter(isAside)))
  await moveSegments(disk, directory, movedTo)
  await disk.rename(asidePath(directory, fresh.number), segmentPath(directory, fresh.number))
  await disk.syncDirectory(directory)
  return { storeId: fresh.storeId, movedTo }
}

/** The information in the headers that are still readable. */
class HeaderSurvey {
  /** Headers of this node's segments. */
  readonly #ours: SegmentHeader[] = []
  #foreign: SegmentHeader | undefined
  #prepared: SegmentHeader | undefined
  #topNumber = 0

  /** @throws WalVersionError, WalIdentityError: then nothing is touched */
  static async of(
    { disk, directory, identity }: SetAsideOptions,
    directories: readonly string[],
  ): Promise<HeaderSurvey> {
    const survey = new HeaderSurvey()
    for (const each of directories) {
      for (const name of [...(await disk.list(each))].sort()) await survey.#add(disk, each, name, identity)
    }
    if (survey.#foreign !== undefined && survey.#prepared === undefined && survey.#ours.length === 0) {
      throw new WalIdentityError(directory, describeIdentity(survey.#foreign), describeIdentity(identity))
    }
    return survey
  }

  async #add(disk: Disk, directory: string, name: string, identity: WalIdentity): Promise<void> {
    const number = segmentNumber(name)
    if (number === undefined && !isAside(name)) return
    this.#topNumber = Math.max(this.#topNumber, number ?? 0)
    const path = `${directory}/${name}`
    const decoded = await readAnyHeader(disk, path)
    if (decoded.kind === 'otherVersion') throw new WalVersionError(path, decoded.version, `${FORMAT_MAJOR}.x`)
    if (decoded.kind === 'bad') return
    const { header } = decoded
    if (header.clusterId !== identity.clusterId || header.nodeId !== identity.nodeId) this.#foreign = header
    else if (number === undefined) this.#prepared = header
    else this.#ours.push(header)
  }

  /** The fresh segment of an interrupted run. */
  get prepared(): SegmentHeader | undefined {
    return this.#prepared
  }

  /** The highest segment number in any file name. */
  get topNumber(): number {
    return this.#topNumber
  }

  /**
   * The store id that most headers contain; of equally frequent ones, the first. A file of another store may be among
   * them.
   */
  get storeId(): string | undefined {
    const counts = new Map<string, number>()
    for (const { storeId } of this.#ours) counts.set(storeId, (counts.get(storeId) ?? 0) + 1)
    const most = Math.max(...counts.values())
    return [...counts].find(([, count]) => count === most)?.[0]
  }

  /** A position above all that the log may have used, including segments whose header is lost. */
  get end(): number {
    let end = this.#topNumber * SEGMENT_BYTES_MAX
    for (const { number, base, size } of this.#ours) {
      const unknown = Math.max(0, this.#topNumber - number)
      end = Math.max(end, base + size + unknown * SEGMENT_BYTES_MAX)
    }
    return end
  }
}

/**
 * Creates the fresh log's only segment, under a name that Wal.open does not read yet. `unreadable` files of earlier
 * runs contain nothing of value.
 */
async function prepare(
  options: SetAsideOptions,
  survey: HeaderSurvey,
  unreadable: readonly string[],
): Promise<SegmentHeader> {
  const { disk, directory } = options
  const store = logDirectory(options, survey.storeId ?? newStoreId(options))
  const segment = { number: survey.topNumber + 1, base: survey.end, size: segmentBytesOf(options) }
  const content = firstContent(store, segment, options.firstRecords)
  const made = await makeSegment(store, segment, content, asidePath(directory, segment.number))
  for (const name of unreadable) {
    const path = `${directory}/${name}`
    // They are removed only once the new one exists: without any `.aside` file, the rest of the damaged log could pass
    // for a complete one.
    if (path !== asidePath(directory, segment.number)) await disk.remove(path)
  }
  return made
}

const DAMAGED_NAME = /^damaged-(\d{1,9})$/

function damagedPath(directory: string, number: number): string {
  return `${directory}/damaged-${number}`
}

/** The highest number of a directory with a damaged log; 0 when there is none. */
function lastDamaged(names: readonly string[]): number {
  return Math.max(0, ...names.map((name) => Number(DAMAGED_NAME.exec(name)?.[1] ?? 0)))
}

/** The path of an empty directory. An interrupted run may have left one; otherwise a new number is used. */
async function nextDamaged(disk: Disk, directory: string, last: number): Promise<string> {
  const empty = last > 0 && (await disk.list(damagedPath(directory, last))).length === 0
  return damagedPath(directory, empty ? last : last + 1)
}

/**
 * The paths of all segments of a directory's log, by their file names. If setting the log aside was interrupted, some
 * of them have already moved.
 */
export async function segmentPaths(disk: Disk, directory: string): Promise<ReadonlyMap<string, string>> {
  const names = await disk.list(directory)
  const last = lastDamaged(names)
  const parents = last > 0 && names.some(isAside) ? [damagedPath(directory, last), directory] : [directory]
  const paths = new Map<string, string>()
  for (const parent of parents) {
    for (const name of await disk.list(parent))
      if (segmentNumber(name) !== undefined) paths.set(name, `${parent}/${name}`)
  }
  return paths
}

async function moveSegments(disk: Disk, directory: string, movedTo: string): Promise<void> {
  const there = new Set(await disk.list(movedTo))
  for (const name of await disk.list(directory)) {
    if (segmentNumber(name) === undefined) continue
    // A crash during a rename may leave both names. rename(2) between two names of the same file does nothing, so the
    // old one is removed.
    if (there.has(name)) await disk.remove(`${directory}/${name}`)
    else await disk.rename(`${directory}/${name}`, `${movedTo}/${name}`)
  }
  await disk.syncDirectory(movedTo)
  await disk.syncDirectory(directory)
}
