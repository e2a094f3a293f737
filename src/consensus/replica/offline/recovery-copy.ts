import { basename, dirname } from 'node:path'
import { type Disk, listFiles, readWhole, removeDurably, UNFINISHED, writeWhole } from '../../../wal/index.ts'
import { RecoveryRefusedError } from './errors.ts'

// A damaged log is replaced in several steps, and in between its directory contains less than was readable. So the
// first step durably records the name of the copy. Until the recovery ends, no node starts with the directory, and
// another run begins again from the copy.

const NAME_BYTES_MAX = 4096

/** Durably records that from now on only `copy`, beside the directory, contains all readable entries. */
export function beginRecovery(disk: Disk, directory: string, copy: string): Promise<void> {
  return writeWhole(disk, `${directory}/${UNFINISHED}`, Buffer.from(basename(copy)))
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
  const name = (await readWhole(disk, `${directory}/${UNFINISHED}`)).toString('utf8', 0, NAME_BYTES_MAX)
  const parent = dirname(directory)
  if ((await disk.list(parent)).includes(name)) return `${parent === '/' ? '' : parent}/${name}`
  throw new RecoveryRefusedError(
    `A recovery of ${directory} was begun and has not ended, and the copy that it made first (${name}, beside it) is gone. Put that copy back, use another node's directory, or restore a backup.`,
  )
}
