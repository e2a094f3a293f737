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
export function cpuMsOf(pids: readonly number[], parents = parentsOfAll()): number {
  if (parents.size === 0) return Number.NaN
  const isOurs = (pid: number): boolean => pids.includes(pid) || pids.includes(parents.get(pid) ?? 0)
  return sum([...parents.keys()].filter(isOurs).map(nanosecondsOf)) / 1e6 + sum(pids.map(endedChildrenMsOf))
}

/** Adds to the result of `work` the CPU time that each group of processes used meanwhile. */
export async function withCpu<Group extends string, Result extends object>(
  groups: Readonly<Record<Group, readonly number[]>>,
  work: () => Promise<Result>,
): Promise<Result & { readonly cpuMs: Readonly<Record<Group, number>> }> {
  const read = (): readonly number[] => {
    const parents = parentsOfAll()
    return Object.values<readonly number[]>(groups).map((pids) => cpuMsOf(pids, parents))
  }
  const before = read()
  const result = await work()
  const after = read()
  const cpuMs = Object.fromEntries(Object.keys(groups).map((name, at) => [name, after[at]! - before[at]!]))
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

/** The result of the last scan. With hundreds of database sessions, reading all their parents again would take tens of milliseconds. */
let knownParents: ReadonlyMap<number, number> = new Map()

function parentsOfAll(): ReadonlyMap<number, number> {
  const parents = new Map<number, number>()
  for (const name of entriesOf('/proc')) {
    if (!/^\d+$/.test(name)) continue
    const parent = knownParents.get(Number(name)) ?? statOf(name)[1]
    if (parent !== undefined) parents.set(Number(name), Number(parent))
  }
  knownParents = parents
  return parents
}

function nanosecondsOf(pid: number): number {
  const tasks = `/proc/${pid}/task`
  // `schedstat` begins with the time on a CPU. `stat` has it too, in steps of 10 ms.
  return entriesOf(tasks).reduce((sum, task) => sum + Number(textOf(`${tasks}/${task}/schedstat`).split(' ')[0]), 0)
}

/** Empty for a process that has just ended, and on systems without `/proc`. */
function entriesOf(directory: string): readonly string[] {
  try {
    return readdirSync(directory)
  } catch {
    return []
  }
}

/** Empty for a process or thread that has just ended. */
function textOf(file: string): string {
  try {
    return readFileSync(file, 'utf8')
  } catch {
    return ''
  }
}
