// The CPU time of a fleet that receives no requests is measured a minute after it has started.

import { setTimeout as pause } from 'node:timers/promises'
import { cpuMsOf } from './lib/cpu.ts'
import { progress, type Report, report } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { pidsOf, startFleet } from './lib/servers.ts'

/** After its start a process still compiles, and V8 shrinks its heap for about 40 seconds. */
const SETTLE_MS = 60_000

/** The CPU time that three coordinators take while nothing asks them for anything. */
export async function benchIdle(run: Run): Promise<Report> {
  progress('idle: three coordinators without work')
  const fleet = await startFleet(run)
  await fleet.whole()
  await pause(SETTLE_MS)
  const pids = pidsOf(fleet.processes)
  const [beforeMs, from] = [cpuMsOf(pids), performance.now()]
  await pause(run.seconds * 1_000)
  const cpuMsPerSecond = (cpuMsOf(pids) - beforeMs) / ((performance.now() - from) / 1_000)
  if (Number.isNaN(cpuMsPerSecond)) throw new Error('this system does not tell the CPU time of processes')
  return report({ cpuMsPerSecond }, [
    `Three idle coordinators use ${cpuMsPerSecond.toFixed(0)} ms of CPU time per second in total.`,
  ])
}
