// The workload of decisions.ts alternates every 0.1 seconds between a fleet with metrics and a fleet without. Each round starts two new fleets
// and scrapes one coordinator, which corresponds to a scrape interval of 15 seconds. CPU time is that of the coordinators, per decision. The
// figures in parentheses are 95% confidence intervals over the rounds.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { freeAddresses } from '../lab/support/fleet/processes.ts'
import { type LoadedFleet, startLoadedFleet } from './decisions.ts'
import { withCpu } from './lib/cpu.ts'
import { COMPILE_SECONDS } from './lib/load.ts'
import { count, interval, progress, type Report, report, table } from './lib/report.ts'
import { inRun, type Run } from './lib/run.ts'
import { inTurns } from './lib/samples.ts'
import { pidsOf } from './lib/servers.ts'
import { type Median, median, sum } from './lib/statistics.ts'

const CALLERS = 64
const SLICE_SECONDS = 0.1
/** As in `decisions`. The thread that serves metrics has work left from its start for nearly as long. */
const WARM_UP_SECONDS = 2 * COMPILE_SECONDS
/** How long one pair of fleets is measured, each side. */
const ROUND_SECONDS = 5
const ROUNDS_MIN = 6

/** Decisions a second with metrics and without, and the ratios of the two. */
type Round = Readonly<Record<'on' | 'off' | 'throughput' | 'cpu', number>>

/**
 * The load of `decisions` on a fleet with metrics and on one without, in turns. Two equal fleets differ for as long as
 * they run, so each round starts new ones, and the interval is that of the rounds.
 */
export async function benchMetrics(run: Run): Promise<Report> {
  const roundCount = Math.max(ROUNDS_MIN, Math.round(run.seconds / ROUND_SECONDS))
  const rounds: Round[] = []
  for (let round = 0; round < roundCount; round++) {
    progress(`metrics: round ${round + 1} of ${roundCount}`)
    rounds.push(await inRun(run, (own) => measureRound(own, round, run.seconds / roundCount)))
  }
  const of = (figure: keyof Round): Median => median(rounds.map((round) => round[figure]))
  const [throughput, cpu] = [of('throughput'), of('cpu')]
  const head = [
    'callers',
    'rounds',
    'metrics on, per second',
    'metrics off, per second',
    'throughput, on / off',
    'CPU time, on / off',
  ]
  const row = [
    ...[CALLERS, roundCount, of('on').value, of('off').value].map(count),
    interval(throughput),
    interval(cpu),
  ]
  return report({ throughput, cpu, rounds }, table(head, [row]))
}

async function measureRound(run: Run, round: number, seconds: number): Promise<Round> {
  const home = join(run.directory, 'round')
  run.defer(() => rmSync(home, { recursive: true }))
  const listens = await freeAddresses(3)
  const configAt = (index: number): object => ({ metrics: { listen: listens[index] } })
  const startOn = () => startLoadedFleet(run, { directory: join(home, 'on'), configAt })
  const startOff = () => startLoadedFleet(run, { directory: join(home, 'off') })
  // Each starts first every other time.
  const first = round % 2 === 0 ? await startOn() : undefined
  const off = await startOff()
  const on = first ?? (await startOn())
  const scrape = async (listen: string): Promise<string> => (await fetch(`http://${listen}/metrics`)).text()
  await Promise.all([...[on, off].map(({ load }) => load.run(CALLERS, WARM_UP_SECONDS)), ...listens.map(scrape)])

  let slicesOn = 0
  const slice = async (side: LoadedFleet): Promise<number> => {
    const running = side.load.run(CALLERS, SLICE_SECONDS)
    // One of three in a round of 5 s: as if Prometheus asked each of them every 15 s.
    const scraping = side === on && ++slicesOn === 2 && scrape(listens[round % listens.length]!)
    return (await Promise.all([running, scraping]))[0].perSecond
  }
  const pids = { on: pidsOf(on.fleet.processes), off: pidsOf(off.fleet.processes) }
  const { rates, cpuMs } = await withCpu(pids, async () => {
    const slices = await inTurns([on, off], seconds / SLICE_SECONDS, slice)
    // Sums, because a median would leave out the slices with a scrape or a garbage collection.
    return { rates: slices.map((each) => sum(each) / each.length) }
  })
  const [rateOn = 0, rateOff = 0] = rates
  return { on: rateOn, off: rateOff, throughput: rateOn / rateOff, cpu: cpuMs.on / rateOn / (cpuMs.off / rateOff) }
}
