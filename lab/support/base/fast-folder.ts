import { existsSync, readFileSync, statfsSync } from 'node:fs'
import { freemem, tmpdir } from 'node:os'

const MEMORY = '/dev/shm'
const FREE_BYTES_MIN = 4 * 2 ** 30

/**
 * A temporary directory for many short-lived files: in memory if there is room, otherwise on the disk. A killed process
 * loses the same data in both places, because only a crash of the machine loses what the kernel has not written.
 */
export function fastFolder(): string {
  if (process.platform !== 'linux' || !existsSync(MEMORY)) return tmpdir()
  // A container often has little room there, and cannot run programs from it.
  if (/ \/dev\/shm .*\bnoexec\b/.test(readFileSync('/proc/mounts', 'utf8'))) return tmpdir()
  const { bavail, bsize } = statfsSync(MEMORY)
  return Math.min(bavail * bsize, freemem()) > FREE_BYTES_MIN ? MEMORY : tmpdir()
}
