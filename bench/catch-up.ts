// A follower is killed and misses 15 seconds of load from 64 callers, enough that it needs a snapshot. It then restarts and catches up while the
// load continues.

import { startLoadedFleet } from './decisions.ts'
import { count, ms, progress, type Report, report, table, times } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import type { Rate } from './lib/samples.ts'
import { median } from './lib/statistics.ts'

const CALLERS = 64
/** So much must be missed that the follower needs a snapshot and not only entries. */
const MISSED_SECONDS = 15

/**
 * Whether a follower that catches up slows the others down: the throughput of three coordinators in step, and while the
 * third takes in what it missed. The stretches alternate, so that what else the machine does is shared.
 */
export async function benchCatchUp(run: Run): Promise<Report> {
  progress('catch-up: a follower is away under load, comes back, and catches up under load')
  const { fleet, load } = await startLoadedFleet(run)
  await load.run(CALLERS, 1)
  const lines: Line[] = []
  for (let round = 1; round <= 3; round++) {
    const inStep = await load.run(CALLERS, run.seconds)
    const { members, node: leader } = await fleet.led()
    const away = fleet.processOf(members.find(({ node }) => node !== leader)!.node)
    await away.kill()
    const alone = await load.run(CALLERS, MISSED_SECONDS)
    away.start()
    // The stretch begins with the process's start and ends when it has caught up.
    const begun = performance.now()
    const caughtUp = fleet.whole().then(() => performance.now() - begun)
    const meanwhile = await load.run(CALLERS, run.seconds)
    lines.push({ inStep, alone, meanwhile, tookMs: await caughtUp })
  }
  return reportOf(lines)
}

interface Line {
  readonly inStep: Rate
  readonly alone: Rate
  readonly meanwhile: Rate
  /** From the start of the follower's process until it lacks nothing, which under load it may reach only when the load ends. */
  readonly tookMs: number
}

function reportOf(lines: readonly Line[]): Report {
  const head = [
    'round',
    'all in sync, per second',
    'p99',
    'follower down, per second',
    'catching up, per second',
    'p99',
    'catching up / in sync',
    'time to catch up',
  ]
  const rows = lines.map(({ inStep, alone, meanwhile, tookMs }, index) => [
    String(index + 1),
    count(inStep.perSecond),
    ms(inStep.p99Ms),
    count(alone.perSecond),
    count(meanwhile.perSecond),
    ms(meanwhile.p99Ms),
    times(meanwhile.perSecond / inStep.perSecond),
    ms(tookMs),
  ])
  const share = median(lines.map(({ inStep, meanwhile }) => meanwhile.perSecond / inStep.perSecond)).value
  return report({ callers: CALLERS, lines, share }, table(head, rows), [
    `Median throughput while the follower catches up: ${times(share)} the throughput with all nodes in sync.`,
  ])
}
