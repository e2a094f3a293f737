import { basename, dirname } from 'node:path'
import {
  type Disk,
  listFiles,
  readPieces,
  readWhole,
  removeDurably,
  segmentPaths,
  UNFINISHED,
  writeDrafted,
  writeWhole,
} from '../../../wal/index.ts'
import { RecoveryRefusedError } from './errors.ts'

// A damaged log is replaced in several steps, and in between its directory contains less than was readable. So the
// first step durably records the name of the copy. Until the recovery ends, no node starts with the directory, and
// another run begins again from the copy.

const NAME_BYTES_MAX = 4096

/** The files of a node's state. Locks and logs that were set aside earlier are left out. */
const STATE_FILES = /\.(wal|aside|snap)$/

/** The parent of a mounted volume may refuse a new directory. Node's recursive `mkdir` can report that as ENOENT. */
const NOT_WRITABLE: ReadonlySet<string | undefined> = new Set(['EACCES', 'EPERM', 'EROFS', 'ENOENT'])

/** Precedes the recorded name of a copy that is inside the directory, and not beside it. */
const INSIDE = './'

/** Durably records that from now on only `copy` contains all readable entries. */
export function beginRecovery(disk: Disk, directory: string, copy: string): Promise<void> {
  const name = `${copy.startsWith(`${directory}/`) ? INSIDE : ''}${basename(copy)}`
  return writeWhole(disk, `${directory}/${UNFINISHED}`, Buffer.from(name))
}

/** Ends the recovery: the directory can be opened again, and the copy is no longer needed. */
export function endRecovery(disk: Disk, directory: string): Promise<void> {
  return removeDurably(disk, `${directory}/${UNFINISHED}`)
}

/**
 * The copy from which an unfinished recovery continues; undefined when there is none.
 *
 * @throws RecoveryRefusedError when the copy is missing
 */
export async function begunFrom(disk: Disk, directory: string): Promise<string | undefined> {
  const { files } = await listFiles(disk, directory)
  if (!files.includes(UNFINISHED)) return undefined
  const recorded = (await readWhole(disk, `${directory}/${UNFINISHED}`)).toString('utf8', 0, NAME_BYTES_MAX)
  const name = basename(recorded)
  const parent = recorded.startsWith(INSIDE) ? directory : dirname(directory)
  if ((await disk.list(parent)).includes(name)) return `${parent === '/' ? '' : parent}/${name}`
  throw new RecoveryRefusedError(
    `A recovery of ${directory} was begun and has not ended, and the copy that it made first (${name} in ${parent}) is gone. Put that copy back, use another node's directory, or restore a backup.`,
  )
}

/**
 * Durably copies a data directory to one beside it, or inside it if its parent is not writable. If setting a damaged
 * log aside was interrupted, the copy has the moved files at their original paths.
 *
 * @returns the path of the copy
 */
export async function copyForRecovery(disk: Disk, directory: string): Promise<string> {
  const target = await makeTarget(disk, directory).catch((error: NodeJS.ErrnoException) => {
    if (!NOT_WRITABLE.has(error.code)) throw error
    return makeTarget(disk, `${directory}/copy`)
  })
  for (const folder of ['', '/snapshots']) {
    const places = await stateFilesIn(disk, `${directory}${folder}`)
    if (folder !== '' && places.size > 0) await disk.makeDirectory(`${target}${folder}`)
    for (const [name, from] of places) await copyFile(disk, from, `${target}${folder}/${name}`)
  }
  return target
}

async function stateFilesIn(disk: Disk, folder: string): Promise<ReadonlyMap<string, string>> {
  const files = (await listFiles(disk, folder)).files.filter((name) => STATE_FILES.test(name))
  const places = new Map(files.map((name) => [name, `${folder}/${name}`]))
  if (files.length === 0) return places
  return new Map([...places, ...(await segmentPaths(disk, folder))])
}

/** Creates the directory `<stem>.before-recovery-<n>`, with the first free number. */
async function makeTarget(disk: Disk, stem: string): Promise<string> {
  const taken = new Set(await disk.list(dirname(stem)))
  for (let number = 1; ; number++) {
    const target = `${stem}.before-recovery-${number}`
    if (taken.has(basename(target))) continue
    await disk.makeDirectory(target)
    return target
  }
}

async function copyFile(disk: Disk, from: string, to: string): Promise<void> {
  await writeDrafted(disk, to, (draft) => readPieces(disk, from, (piece) => draft.append(piece)))
}
