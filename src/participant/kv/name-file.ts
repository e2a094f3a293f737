import { ConcordatError } from '../../base/index.ts'
import { type Disk, readWhole, writeWhole } from '../../wal/index.ts'

/**
 * The data belongs to a participant with another name. The coordinators send decisions for its branches to that name.
 */
export class KvNameChangedError extends ConcordatError {
  readonly code = 'KV_NAME_CHANGED'

  constructor(directory: string, found: string, wanted: string) {
    super(
      `${directory} has the data of participant ${found}, but this is ${wanted}. Nothing was changed. Start it with its ` +
        'old name, because decisions for its branches in doubt go to that name, or use another directory',
    )
  }
}

/** Stores the participant's name in its directory, or checks it. @throws KvNameChangedError, and errors of the disk */
export async function claimDirectory(disk: Disk, directory: string, name: string): Promise<void> {
  await disk.makeDirectory(directory)
  const path = `${directory}/name`
  if (!(await disk.list(directory)).includes('name')) return writeWhole(disk, path, Buffer.from(name))
  const found = (await readWhole(disk, path)).toString()
  if (found !== name) throw new KvNameChangedError(directory, found, name)
}
