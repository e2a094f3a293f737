import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { show, verdict } from './deadlocks.ts'
import { RECORD_BYTES } from './decisions.ts'
import type { DecisionsJob } from './decisions-load.ts'
import { CLUSTER, Coordinators, freePorts } from './lib/coordinators.ts'
import { cpuMsOf } from './lib/cpu.ts'
import { median } from './lib/median.ts'
import { count, progress, type Report, type Run, table } from './lib/report.ts'
import type { Rate } from './lib/samples.ts'
import { COMPILE_SECONDS, Worker } from './lib/worker.ts'

const CALLERS = 64
const SLICE_SECONDS = 0.1
/** As in `decisions`. The thread that serves metrics has work left from its start for nearly as long. */
const WARM_UP_SECONDS = 2 * COMPILE_SECONDS
/** How long one pair of fleets is measured, each side. */
const ROUND_SECONDS = 5
const ROUNDS_MIN = 6

type Side = Awaited<ReturnType<typeof startSide>>

/**
 * The load of `decisions` on a fleet with metrics and on one without, in turns. Two equal fleets differ for as long as
 * they run, so each round starts new ones, and the interval is that of the rounds.
 */
export async function benchMetrics(run: Run): Promise<Report> {
  const roundCount = Math.max(ROUNDS_MIN, Math.round(run.seconds / ROUND_SECONDS))
  const rounds: Awaited<ReturnType<typeof measure>>[] = []
  for (let round = 0; round < roundCount; round++) {
    progress(`metrics: round ${round + 1} of ${roundCount}`)
    const sides = new Map<boolean, Side>()
    try {
      for (const isOn of [round % 2 === 0, round % 2 === 1]) sides.set(isOn, await startSide(run, isOn, round))
      rounds.push(await measure(sides.get(true)!, sides.get(false)!, run.seconds / roundCount))
    } finally {
      await Promise.all([...sides.values()].map((side) => side.stop()))
    }
  }
  const of = (figure: keyof (typeof rounds)[number]) => median(rounds.map((round) => round[figure]))
  const throughput = of('throughput')
  const head = ['callers', 'rounds', 'with, per second', 'without', 'throughput', 'CPU time']
  const row = [...[CALLERS, roundCount, of('on').value, of('off').value].map(count), show(throughput), show(of('cpu'))]
  const mark = `- Goal: less than 2 % of the throughput: ${verdict(1 - throughput.high, 1 - throughput.low)}.`
  return { text: `${table(head, [row])}\n\n${mark}`, figures: { throughput, cpu: of('cpu'), rounds } }
}

async function measure(on: Side, off: Side, seconds: number) {
  await Promise.all([on.warmUp(), off.warmUp()])
  const usedMs = new Map([on, off].map((side) => [side, side.cpuMs()]))
  for (let pair = 0; pair < seconds / SLICE_SECONDS; pair++)
    for (const side of pair % 2 === 0 ? [on, off] : [off, on]) await side.slice()
  // Sums, because a median would leave out the slices with a scrape or a garbage collection.
  const rate = ({ slices }: Side) => slices.reduce((sum, perSecond) => sum + perSecond, 0) / slices.length
  const cpu = (side: Side) => (side.cpuMs() - usedMs.get(side)!) / rate(side)
  return { on: rate(on), off: rate(off), throughput: rate(on) / rate(off), cpu: cpu(on) / cpu(off) }
}

async function startSide({ directory, profile }: Run, isOn: boolean, round: number) {
  const home = join(directory, isOn ? 'on' : 'off')
  const metricsPorts = isOn ? await freePorts(3) : []
  const coordinators = await Coordinators.start(home, profile, { metricsPorts })
  const load = new Worker<DecisionsJob, Rate>('decisions-load.ts', profile)
  const scrape = (ports: readonly number[]) =>
    Promise.all(ports.map(async (port) => (await fetch(`http://127.0.0.1:${port}/metrics`)).text()))
  // One of three in a round of 5 s: as if Prometheus asked each of them every 15 s.
  const scraped = metricsPorts.filter((_, index) => index === round % metricsPorts.length)
  await load.run({ kind: 'connect', cluster: CLUSTER, addresses: coordinators.addresses, recordBytes: RECORD_BYTES })
  /** Decisions a second. */
  const slices: number[] = []
  return {
    slices,
    warmUp: () =>
      Promise.all([load.run({ kind: 'run', callers: CALLERS, seconds: WARM_UP_SECONDS }), scrape(metricsPorts)]),
    async slice(): Promise<void> {
      const running = load.run({ kind: 'run', callers: CALLERS, seconds: SLICE_SECONDS })
      const [{ perSecond }] = await Promise.all([running, slices.length === 1 && scrape(scraped)])
      slices.push(perSecond)
    },
    cpuMs: () => cpuMsOf(coordinators.pids) ?? Number.NaN,
    async stop(): Promise<void> {
      await load.stop()
      await coordinators.stop()
      rmSync(home, { recursive: true })
    },
  }
}
