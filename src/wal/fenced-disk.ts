import { type DirectoryLease, type Disk, diskWith } from './disk.ts'

/**
 * A disk that changes files only while `lease` is valid, so that a process that lost its lock during a pause does not
 * overwrite the log of its successor.
 *
 * The lease is checked again after each change. If it is still valid, no successor has started to read, so any
 * successor will see the change, and it is safe to acknowledge.
 */
export function fencedDisk(disk: Disk, lease: DirectoryLease): Disk {
  const fenced = async (change: () => Promise<void>): Promise<void> => {
    await lease.confirm()
    await change()
    await lease.confirm()
  }
  return diskWith(disk, {
    async openFile(path, options) {
      await lease.confirm()
      return disk.openFile(path, { ...options, lease })
    },
    rename: (from, to) => fenced(() => disk.rename(from, to)),
    remove: (path) => fenced(() => disk.remove(path)),
  })
}
