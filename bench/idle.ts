import { setTimeout as pause } from 'node:timers/promises'
import { Coordinators } from './lib/coordinators.ts'
import { cpuMsOf } from './lib/cpu.ts'
import { progress, type Report, type Run } from './lib/report.ts'

/** After its start a process still compiles, and V8 shrinks its heap for about 40 seconds. */
const SETTLE_MS = 60_000
const GOAL_MS = 10

/** The CPU time that three coordinators take while nothing asks them for anything. */
export async function benchIdle(run: Run): Promise<Report> {
  progress('idle: three coordinators without work')
  const coordinators = await Coordinators.start(run.directory, run.profile)
  try {
    await coordinators.whole()
    await pause(SETTLE_MS)
    const [before, from] = [cpuMsOf(coordinators.pids), performance.now()]
    await pause(run.seconds * 1_000)
    const after = cpuMsOf(coordinators.pids)
    if (before === undefined || after === undefined)
      throw new Error('this system does not tell the CPU time of processes')
    const cpuMsPerSecond = (after - before) / ((performance.now() - from) / 1_000)
    const verdict = cpuMsPerSecond <= GOAL_MS ? 'reached' : '**missed**'
    return {
      text: [
        `- Three idle coordinators take ${cpuMsPerSecond.toFixed(0)} ms of CPU time a second, all together.`,
        `- Goal: at most ${GOAL_MS} ms: ${verdict}.`,
      ].join('\n'),
      figures: { cpuMsPerSecond },
    }
  } finally {
    await coordinators.stop()
  }
}
