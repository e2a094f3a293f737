import type { Disk } from './disk.ts'
import { diskWith } from './disk.ts'
import { WalDamagedError } from './errors.ts'
import { readLog } from './recovery.ts'
import { isAside, logDirectory, readAnyHeader, segmentNumber, segmentPath, type WalIdentity } from './segment.ts'
import type { StoredRecord } from './segment-scanner.ts'
import { segmentPaths } from './set-aside.ts'

/** The description of a log, read without changing it. */
export interface LogSurvey {
  readonly identity: WalIdentity
  readonly storeId: string
  /** The damage that prevents the log from being opened. The records before it were read. */
  readonly damage: WalDamagedError | undefined
}

/**
 * Reads a log without knowing its owner, and changes nothing, not even a torn end. For tools that inspect the directory
 * of a stopped node; the caller must hold its lock. If a damaged log was being set aside, this reads its records before
 * the damage, wherever its files are now. They no longer count for the node, but may be all that is left.
 *
 * @returns undefined when the directory contains no log with a readable header
 */
export async function surveyLog(
  disk: Disk,
  directory: string,
  onRecord: (record: StoredRecord) => void,
): Promise<LogSurvey | undefined> {
  const paths = await segmentPaths(disk, directory)
  const numbers = [...paths.keys()].map((name) => segmentNumber(name)!).sort((a, b) => a - b)
  const view = withMovedSegments(disk, directory, paths)
  const owner = await findOwner(view, directory, numbers)
  if (owner === undefined) return undefined
  const { identity, storeId } = owner
  const aside = (await disk.list(directory)).find(isAside)
  const what = 'a damaged log was being set aside, and it was not finished'
  const damage = aside === undefined ? undefined : new WalDamagedError(`${directory}/${aside}`, 0, what)
  try {
    await readLog(logDirectory({ disk: view, directory, identity }, storeId), numbers, onRecord)
    return { ...owner, damage }
  } catch (error) {
    if (!(error instanceof WalDamagedError)) throw error
    return { ...owner, damage: damage ?? error }
  }
}

/** The disk as if all segments were in their directory, including those that have already moved. */
function withMovedSegments(disk: Disk, directory: string, paths: ReadonlyMap<string, string>): Disk {
  const byPath = new Map([...paths].map(([name, path]) => [`${directory}/${name}`, path]))
  return diskWith(disk, { openFile: (path, options) => disk.openFile(byPath.get(path) ?? path, options) })
}

/** Reads the log's owner from the first header that is still readable. */
async function findOwner(
  disk: Disk,
  directory: string,
  numbers: readonly number[],
): Promise<Pick<LogSurvey, 'identity' | 'storeId'> | undefined> {
  for (const number of numbers) {
    const decoded = await readAnyHeader(disk, segmentPath(directory, number))
    if (decoded.kind !== 'header') continue
    const { clusterId, nodeId, storeId } = decoded.header
    return { identity: { clusterId, nodeId }, storeId }
  }
  return undefined
}
