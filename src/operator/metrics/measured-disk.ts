import type { Disk, DiskFile } from '../../wal/index.ts'

/** A disk that tells how long each durable write took, in ms. What a decision waits for is such a write. */
export function measuredDisk(disk: Disk, written: (durationMs: number) => void): Disk {
  return {
    makeDirectory: (path) => disk.makeDirectory(path),
    list: (path) => disk.list(path),
    rename: (from, to) => disk.rename(from, to),
    remove: (path) => disk.remove(path),
    syncDirectory: (path) => disk.syncDirectory(path),
    lock: (directory) => disk.lock(directory),
    openFile: async (path, options) => {
      const file = await disk.openFile(path, options)
      return options?.durable === true ? measuredFile(file, written) : file
    },
  }
}

function measuredFile(file: DiskFile, written: (durationMs: number) => void): DiskFile {
  return {
    write: (bytes, offset, done) => {
      const startedMs = performance.now()
      file.write(bytes, offset, (error) => {
        if (error === null) written(performance.now() - startedMs)
        done(error)
      })
    },
    read: (target, offset) => file.read(target, offset),
    preallocate: (size) => file.preallocate(size),
    sync: () => file.sync(),
    size: () => file.size(),
    close: () => file.close(),
  }
}
