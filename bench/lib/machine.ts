import { readFileSync, statfsSync } from 'node:fs'
import { cpus, loadavg, totalmem } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { sum } from './statistics.ts'

/** Linux's magic number of a file system that is only memory: `O_DSYNC` costs nothing there, and proves nothing. */
const TMPFS = 0x01021994

/** Linux counts how long a virtual machine has waited for its host's CPUs. */
const STEAL_COLUMN = 7
const STEAL_NOTED_MIN = 0.03
const IDLE_COLUMN = 3
const IDLE_SAMPLE_MS = 3_000

/** @returns a function that returns a clause about the steal time since this call, if there was enough to disturb a measurement */
export function watchStealTime(): () => string {
  const before = cpuTicks()
  return () => {
    const ticks = cpuTicks().map((now, column) => now - before[column]!)
    const share = (ticks[STEAL_COLUMN] ?? 0) / sum(ticks)
    return share >= STEAL_NOTED_MIN ? `, steal time ${Math.round(share * 100)}%` : ''
  }
}

/** How busy the machine is now. The load average would still show the previous benchmark, so it is only the fallback. */
export async function describeActivity(): Promise<string> {
  const before = cpuTicks()
  if (before.length === 0) return `load ${loadavg()[0]?.toFixed(1)}`
  await sleep(IDLE_SAMPLE_MS)
  const ticks = cpuTicks().map((now, column) => now - before[column]!)
  return `${Math.round((100 * ticks[IDLE_COLUMN]!) / sum(ticks))}% idle`
}

function cpuTicks(): readonly number[] {
  if (process.platform !== 'linux') return []
  return readFileSync('/proc/stat', 'utf8')
    .split(/\s+/, STEAL_COLUMN + 2)
    .slice(1)
    .map(Number)
}

/** The machine in one line, with its load average. `brief` is for the manual, and omits that. */
export function describeMachine(directory: string): { readonly full: string; readonly brief: string } {
  const all = cpus()
  const processors = `${all.length} × ${all[0]?.model.trim() ?? 'unknown CPU'}`
  const memory = `${Math.round(totalmem() / 2 ** 30)} GiB`
  const node = `Node ${process.versions.node}`
  const load = loadavg()[0]?.toFixed(1)
  const isDurable = statfsSync(directory).type !== TMPFS
  const disk = isDurable ? 'data on disk' : 'data in tmpfs, so NOT durable; set TMPDIR to a real disk'
  return {
    full: `${processors}, ${memory}, ${process.platform} ${process.arch}, ${node}, ${disk}, load average before the run ${load}`,
    brief: `${processors}, ${node}${isDurable ? '' : `, ${disk}`}`,
  }
}
