// The workload of decisions.ts alternates every 0.5 seconds between a fleet without HTTP gateways and a fleet with them.
//
// An open page polls every two seconds. To measure that, the second fleet gets one poll of the overview in every fourth slice. The decisions
// that such a slice lacks, compared with the slices before and after it, are the cost of a poll. The table relates their mean to the decisions
// of two seconds. The figures in parentheses are 95% confidence intervals, over the rounds or over the polls.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { freeAddresses } from '../lab/support/fleet/processes.ts'
import { startLoadedFleet } from './decisions.ts'
import { COMPILE_SECONDS } from './lib/load.ts'
import { count, interval, progress, type Report, report, table } from './lib/report.ts'
import { inRun, type Run } from './lib/run.ts'
import { inTurns } from './lib/samples.ts'
import { mean, median, sum } from './lib/statistics.ts'

const CALLERS = 64
/** Longer than a poll takes, so that all of its cost falls into one slice. */
const SLICE_SECONDS = 0.5
/** How often an open page polls. */
const POLL_SECONDS = 2
const WARM_UP_SECONDS = 2 * COMPILE_SECONDS
const ROUNDS = 6
const PAIRS_MIN = 5

interface Round {
  /** Decisions a second with a gateway whose console is closed, and without a gateway. */
  readonly closed: number
  readonly none: number
  /** For each poll: the throughput that it leaves of the time between two polls. */
  readonly open: readonly number[]
}

/**
 * The load of `decisions` on a fleet without gateways, which records nothing for the console, and on one with gateways, with and without a
 * browser on the overview. Two equal fleets differ for as long as they run, so each round starts new ones.
 */
export async function benchConsole(run: Run): Promise<Report> {
  const pairs = Math.max(PAIRS_MIN, Math.round(run.seconds / ROUNDS / SLICE_SECONDS))
  const rounds: Round[] = []
  for (let round = 0; round < ROUNDS; round++) {
    progress(`console: round ${round + 1} of ${ROUNDS}`)
    rounds.push(await inRun(run, (own) => measureRound(own, round, pairs)))
  }
  const gateway = median(rounds.map(({ closed, none }) => closed / none))
  const page = mean(rounds.flatMap(({ open }) => open))
  const rateOf = (side: 'closed' | 'none'): number => median(rounds.map((round) => round[side])).value
  const rows = [
    ['no gateway', count(rateOf('none')), ''],
    ['a gateway, console closed', count(rateOf('closed')), interval(gateway)],
    [`a gateway, console open (${ROUNDS * pairs} polls)`, '', interval(page)],
  ]
  const head = [`${CALLERS} callers, ${ROUNDS} rounds`, 'per second', 'throughput against the line above']
  return report({ page, gateway, rounds }, table(head, rows))
}

async function measureRound(run: Run, round: number, pairs: number): Promise<Round> {
  const home = join(run.directory, 'round')
  run.defer(() => rmSync(home, { recursive: true }))
  const listens = await freeAddresses(3)
  const configAt = (index: number): object => ({ http: { listen: listens[index] } })
  const startOn = () => startLoadedFleet(run, { directory: join(home, 'on'), configAt })
  // Each starts first every other time.
  const first = round % 2 === 0 ? await startOn() : undefined
  const off = await startLoadedFleet(run, { directory: join(home, 'off') })
  const on = first ?? (await startOn())
  const poll = async (): Promise<void> => {
    const answer = await fetch(`http://${listens[round % listens.length]}/`, {
      headers: { accept: 'application/json' },
    })
    if (!(await answer.text()).includes('"charts"'))
      throw new Error(`the console answered ${answer.status} without charts`)
  }
  await Promise.all([on, off].map(({ load }) => load.run(CALLERS, WARM_UP_SECONDS)))
  await poll()

  const slice = async ({ load }: typeof on): Promise<number> => (await load.run(CALLERS, SLICE_SECONDS)).perSecond
  const [closed, none] = await inTurns([on, off] as const, pairs, slice)

  // Each slice with a poll is compared with the slices before and after it.
  const open: number[] = []
  await slice(on)
  for (let before = await slice(on); open.length < pairs;) {
    const [polled] = await Promise.all([slice(on), poll()])
    const after = await slice(on)
    const lost = 1 - polled / ((before + after) / 2)
    open.push(1 - (lost * SLICE_SECONDS) / POLL_SECONDS)
    // Four slices make the time between two polls.
    await slice(on)
    before = await slice(on)
  }
  return { closed: sum(closed) / pairs, none: sum(none) / pairs, open }
}
