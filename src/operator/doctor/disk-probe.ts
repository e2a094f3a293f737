import { constants, type FileHandle, open, unlink } from 'node:fs/promises'
import { join } from 'node:path'

/** Linux O_TMPFILE: an anonymous file, which disappears with its descriptor, even after SIGKILL or a power cut. */
const TMPFILE = process.platform === 'linux' ? 0o20000000 | constants.O_DIRECTORY : undefined

const WRITE_BYTES = 4_096
const WRITES = 100
/** Stop after this time: a few writes are enough to detect a very slow disk. */
const PROBE_MS_MAX = 5_000

/** Latencies of durable writes. */
export interface WriteTimes {
  readonly count: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly maxMs: number
}

/**
 * Times durable writes like those of the log: 4 KiB each, into preallocated space, through O_DSYNC, one after the
 * other. They go to an anonymous file in `directory`, which leaves nothing behind.
 *
 * @throws the file system's Error, with its `code`
 */
export async function timeDurableWrites(directory: string): Promise<WriteTimes> {
  await using file = await openAnonymous(directory)
  await file.write(Buffer.alloc(WRITE_BYTES * WRITES), 0, WRITE_BYTES * WRITES, 0)
  await file.sync()
  return summarize(await timeWrites(file))
}

async function timeWrites(file: FileHandle): Promise<number[]> {
  const times: number[] = []
  const bytes = Buffer.alloc(WRITE_BYTES, 1)
  const beganMs = performance.now()
  for (let index = 0; index < WRITES && performance.now() - beganMs < PROBE_MS_MAX; index++) {
    const fromMs = performance.now()
    await file.write(bytes, 0, WRITE_BYTES, index * WRITE_BYTES)
    // On Windows, the log syncs after each write.
    if (process.platform === 'win32') await file.sync()
    times.push(performance.now() - fromMs)
  }
  return times
}

async function openAnonymous(directory: string): Promise<FileHandle> {
  const flags = constants.O_RDWR | constants.O_DSYNC
  if (TMPFILE !== undefined) {
    try {
      return await open(directory, flags | TMPFILE, 0o600)
    } catch (error) {
      // This file system does not support O_TMPFILE.
      if (!['EOPNOTSUPP', 'EISDIR', 'EINVAL'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
    }
  }
  const path = join(directory, `.concordat-doctor-${process.pid}`)
  const file = await open(path, flags | constants.O_CREAT | constants.O_EXCL, 0o600)
  await unlink(path)
  return file
}

function summarize(times: readonly number[]): WriteTimes {
  const sorted = [...times].sort((a, b) => a - b)
  const at = (share: number): number => sorted[Math.ceil(sorted.length * share) - 1] ?? 0
  return { count: sorted.length, p50Ms: at(0.5), p99Ms: at(0.99), maxMs: sorted.at(-1) ?? 0 }
}
