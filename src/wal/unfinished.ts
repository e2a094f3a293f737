import type { Disk } from './disk.ts'
import { listFiles, readWhole, removeDurably, writeWhole } from './file-draft.ts'

/**
 * While a directory contains a file of this name, its log does not open. The file contains a note of the process that
 * created it.
 */
export const UNFINISHED = 'recovery.unfinished'

const NOTE_BYTES_MAX = 4096

/**
 * Durably records that the log of a directory is being replaced in several steps. Until `clearUnfinished`, Wal.open
 * refuses the directory, so a crash never makes an incomplete log look complete.
 *
 * @param note the information that the next run needs
 */
export function markUnfinished(disk: Disk, directory: string, note: string): Promise<void> {
  return writeWhole(disk, `${directory}/${UNFINISHED}`, Buffer.from(note))
}

/** The note of a replacement that has not ended; undefined when there is none. */
export async function unfinishedNote(disk: Disk, directory: string): Promise<string | undefined> {
  const { files } = await listFiles(disk, directory)
  if (!files.includes(UNFINISHED)) return undefined
  const note = await readWhole(disk, `${directory}/${UNFINISHED}`)
  return note.subarray(0, NOTE_BYTES_MAX).toString()
}

/** Durably records that the log is complete again, so that it opens. */
export function clearUnfinished(disk: Disk, directory: string): Promise<void> {
  return removeDurably(disk, `${directory}/${UNFINISHED}`)
}
