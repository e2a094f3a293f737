import { readdirSync, readFileSync } from 'node:fs'
import { sum } from './statistics.ts'

/** Linux counts the time of ended children in hundredths of a second. */
const TICK_MS = 10

/**
 * The CPU time in milliseconds that these processes and their children (a database's sessions) have used so far. It
 * counts what the work costs, whatever else keeps the machine busy. Children that have ended count too, because
 * databases end idle sessions. Threads that have ended do not.
 *
 * @returns not a number where the system does not tell (it is Linux that does)
 */
export function cpuMsOf(pids: readonly number[]): number {
  try {
    const parents = parentsOfAll()
    const isOurs = (pid: number): boolean => pids.includes(pid) || pids.includes(parents.get(pid) ?? 0)
    return sum([...parents.keys()].filter(isOurs).map(nanosecondsOf)) / 1e6 + sum(pids.map(endedChildrenMsOf))
  } catch {
    return Number.NaN
  }
}

/** Adds to the result of `work` the CPU time that each group of processes used meanwhile. */
export async function withCpu<Group extends string, Result extends object>(
  groups: Readonly<Record<Group, readonly number[]>>,
  work: () => Promise<Result>,
): Promise<Result & { readonly cpuMs: Readonly<Record<Group, number>> }> {
  const before = Object.entries<readonly number[]>(groups).map(([name, pids]) => ({ name, pids, ms: cpuMsOf(pids) }))
  const result = await work()
  const cpuMs = Object.fromEntries(before.map(({ name, pids, ms }) => [name, cpuMsOf(pids) - ms]))
  return { ...result, cpuMs: cpuMs as Record<Group, number> }
}

/** The fields of `stat` behind the program's name, which may hold anything. */
function statOf(pid: number | string): readonly string[] {
  const stat = textOf(`/proc/${pid}/stat`)
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ')
}

function endedChildrenMsOf(pid: number): number {
  const fields = statOf(pid)
  return (Number(fields[13]) + Number(fields[14])) * TICK_MS
}

function parentsOfAll(): ReadonlyMap<number, number> {
  const parents = new Map<number, number>()
  for (const name of readdirSync('/proc')) {
    const [, parent] = /^\d+$/.test(name) ? statOf(name) : []
    if (parent !== undefined) parents.set(Number(name), Number(parent))
  }
  return parents
}

function nanosecondsOf(pid: number): number {
  const tasks = `/proc/${pid}/task`
  // `schedstat` begins with the time on a CPU. `stat` has it too, in steps of 10 ms.
  return readdirSync(tasks).reduce((sum, task) => sum + Number(textOf(`${tasks}/${task}/schedstat`).split(' ')[0]), 0)
}

/** Empty for a process or thread that has just ended. */
function textOf(file: string): string {
  try {
    return readFileSync(file, 'utf8')
  } catch {
    return ''
  }
}
