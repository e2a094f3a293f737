// The simulator runs three nodes with their applications, databases and injected faults on one core.

import { planOf } from '../lab/sim/faults/plan.ts'
import { simulate } from '../lab/sim/run/simulation.ts'
import { count, progress, type Report, report, table, times } from './lib/report.ts'
import type { Run } from './lib/run.ts'

const WARM_UP_RUNS = 10
/** More seconds are measured than the other benchmarks take: one run alone says little. */
const SECONDS_FACTOR = 6

/** How much simulated time of three whole nodes under load, and under faults, one core gets through in a second. */
export async function benchSim(run: Run): Promise<Report> {
  progress('sim: three simulated nodes with their applications, databases and faults, on one core')
  const seeds = seedsOfThree()
  for (let i = 0; i < WARM_UP_RUNS; i++) await simulate(planOf(seeds.next().value!))
  const begun = performance.now()
  const total = { runs: 0, simulatedMs: 0, steps: 0, transactions: 0 }
  while (performance.now() - begun < run.seconds * SECONDS_FACTOR * 1000) {
    const { simulatedMs, steps, tally, failure } = await simulate(planOf(seeds.next().value!))
    if (failure !== undefined)
      throw new Error(`a run failed (${failure.check}: ${failure.what}): speed means nothing now`)
    total.runs++
    total.simulatedMs += simulatedMs
    total.steps += steps
    total.transactions += (tally.committed ?? 0) + (tally.aborted ?? 0)
  }
  const realMs = performance.now() - begun
  const speed = total.simulatedMs / realMs
  const perSecond = (value: number): string => count((value / realMs) * 1000)
  const head = [
    'runs',
    'simulated time',
    'real time',
    'speedup',
    'transactions per real second',
    'steps per real second',
  ]
  const row = [
    count(total.runs),
    `${count(total.simulatedMs / 1000)} s`,
    `${count(realMs / 1000)} s`,
    times(speed),
    perSecond(total.transactions),
    perSecond(total.steps),
  ]
  return report({ ...total, realMs, speed }, table(head, [row]))
}

function* seedsOfThree(): Generator<number, never> {
  for (let seed = 1; ; seed++) if (planOf(seed).fleet.nodes === 3) yield seed
}
