import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { freeAddresses } from '../lab/support/fleet/processes.ts'
import { startLoadedFleet } from './decisions.ts'
import { COMPILE_SECONDS } from './lib/load.ts'
import { count, interval, progress, type Report, report, table } from './lib/report.ts'
import { inRun, type Run } from './lib/run.ts'
import { inTurns } from './lib/samples.ts'
import { type Median, median, sum } from './lib/statistics.ts'

const CALLERS = 64
/** Longer than a poll takes, so that all of its cost falls into one slice. */
const SLICE_SECONDS = 0.25
/** An open page polls every two seconds. */
const SLICES_PER_POLL = 2 / SLICE_SECONDS
const WARM_UP_SECONDS = 2 * COMPILE_SECONDS
/** How long one pair of fleets is measured, each side. */
const ROUND_SECONDS = 4
const ROUNDS_MIN = 6

/** Decisions a second with an open page, with a gateway whose console is closed, and without a gateway. */
type Round = Readonly<Record<'open' | 'closed' | 'none', number>>

/**
 * The load of `decisions` on a fleet with HTTP gateways, with and without a browser on the overview, and on a fleet
 * without gateways, which records nothing for the console. The three run in turns. Two equal fleets differ for as long
 * as they run, so each round starts new ones, and the interval is that of the rounds.
 */
export async function benchConsole(run: Run): Promise<Report> {
  const roundCount = Math.max(ROUNDS_MIN, Math.round(run.seconds / ROUND_SECONDS))
  // Whole poll intervals, so that an open page has its real share of the time.
  const slices = SLICES_PER_POLL * Math.max(1, Math.round(run.seconds / roundCount / 2))
  const rounds: Round[] = []
  for (let round = 0; round < roundCount; round++) {
    progress(`console: round ${round + 1} of ${roundCount}`)
    rounds.push(await inRun(run, (own) => measureRound(own, round, slices)))
  }
  const of = (figure: (round: Round) => number): Median => median(rounds.map(figure))
  const [page, gateway] = [of(({ open, closed }) => open / closed), of(({ closed, none }) => closed / none)]
  const rate = (side: keyof Round): string => count(of((round) => round[side]).value)
  const rows = [
    ['no gateway', rate('none'), ''],
    ['a gateway, console closed', rate('closed'), interval(gateway)],
    ['a gateway, console open', rate('open'), interval(page)],
  ]
  const head = [`${CALLERS} callers, ${roundCount} rounds`, 'per second', 'throughput against the line above']
  return report({ page, gateway, rounds }, table(head, rows))
}

async function measureRound(run: Run, round: number, slices: number): Promise<Round> {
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

  let slicesOpen = 0
  const slice = async (side: keyof Round): Promise<number> => {
    const running = (side === 'none' ? off : on).load.run(CALLERS, SLICE_SECONDS)
    const polling = side === 'open' && ++slicesOpen % SLICES_PER_POLL === 0 && poll()
    return (await Promise.all([running, polling]))[0].perSecond
  }
  const rates = await inTurns(['open', 'closed', 'none'] as const, slices, slice)
  // Means, because a median would leave out the slices with a poll.
  const [open = 0, closed = 0, none = 0] = rates.map((each) => sum(each) / each.length)
  return { open, closed, none }
}
