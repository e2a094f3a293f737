import { createHash, randomBytes } from 'node:crypto'
import { readFile, readlink } from 'node:fs/promises'
import { hostname } from 'node:os'

/** The start time of a process where the system does not report one. */
const UNKNOWN = '-'
/** The start time of a process that has exited. */
const EXITED = 'exited'

/** A process as a lock link names it. The system reuses pids, so the start time is part of the name. */
export interface ProcessName {
  readonly pid: number
  readonly start: string
}

/** The target of this process's lock links. Earlier releases compare it exactly, so nothing can be added to it. */
export async function ownProcessName(): Promise<string> {
  return `${process.pid} ${await startOf(process.pid)}`
}

export function parseProcessName(target: string): ProcessName | undefined {
  const [, pid, start] = /^(\d+) (.+)$/.exec(target) ?? []
  return pid === undefined || start === undefined ? undefined : { pid: Number(pid), start }
}

/** Looks for a process in our own pid namespace. `pidInUse`: some process has the pid, but start times are unknown. */
export async function findProcess({ pid, start }: ProcessName): Promise<'running' | 'pidInUse' | 'absent'> {
  try {
    process.kill(pid, 0)
  } catch (error) {
    // EPERM: the process is alive and belongs to another user.
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return 'absent'
  }
  const now = await startOf(pid)
  if (now === EXITED) return 'absent'
  if (start === UNKNOWN || now === UNKNOWN) return 'pidInUse'
  return now === start ? 'running' : 'absent'
}

/**
 * Identifies the set of processes that share our pids, in 12 hex digits: one pid namespace during one boot, or one host
 * on systems without namespaces. Without /proc the value is random, so that it matches no other.
 */
export async function pidScope(): Promise<string> {
  const digest = (value: string): string => createHash('sha256').update(value).digest('hex').slice(0, 12)
  if (process.platform !== 'linux') return digest(hostname())
  try {
    if (await isProcOurs()) return digest(`${await bootId()} ${await readlink('/proc/self/ns/pid')}`)
  } catch {
    // Handled like a /proc of another namespace.
  }
  return randomBytes(6).toString('hex')
}

/** Boot id and clock ticks since boot (proc(5), /proc/pid/stat field 22). */
async function startOf(pid: number): Promise<string> {
  try {
    if (!(await isProcOurs())) return UNKNOWN
    // Shortened so that the target fits into the link's inode.
    const boot = (await bootId()).slice(0, 13)
    const stat = await readFile(`/proc/${pid}/stat`, 'utf8')
    // The second field, the name, may contain spaces and parentheses, so fields are counted from the last parenthesis.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    // A zombie has exited, but its parent has not read its exit code yet.
    if (fields[0] === 'Z' || fields[0] === 'X') return EXITED
    return `${boot}/${fields[19]}`
  } catch {
    return UNKNOWN
  }
}

/** False in a new pid namespace that did not mount its own /proc: there, /proc/<pid> describes another process. */
async function isProcOurs(): Promise<boolean> {
  return (await readlink('/proc/self')) === String(process.pid)
}

function bootId(): Promise<string> {
  return readFile('/proc/sys/kernel/random/boot_id', 'utf8')
}
