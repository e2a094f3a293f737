import { type Disk, diskWith, UNFINISHED } from '../../../wal/index.ts'

/**
 * A read-only disk. A call that would change the disk does nothing, or fails if its result would matter. Opening a
 * directory normally cleans it up, and a report must not do that.
 */
export function readOnlyDisk(disk: Disk): Disk {
  const nothing = async (): Promise<void> => {}
  const refuse = async (): Promise<never> => {
    throw new Error('this directory is opened for reading only')
  }
  return diskWith(disk, {
    openFile: (path, options) => (options?.create === true ? refuse() : disk.openFile(path)),
    makeDirectory: nothing,
    syncDirectory: nothing,
    remove: nothing,
    rename: refuse,
  })
}

/**
 * A view of the disk for a caller that already holds the directory's lock: locking does nothing. It also hides the
 * marker of an unfinished recovery, so that the caller, which completes that recovery, can open the log.
 */
export function lockedDisk(disk: Disk): Disk {
  return diskWith(disk, {
    list: async (path) => (await disk.list(path)).filter((name) => name !== UNFINISHED),
    lock: async () => async () => {},
  })
}
