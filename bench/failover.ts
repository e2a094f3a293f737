import { setTimeout as pause } from 'node:timers/promises'
import { type LoadedFleet, startLoadedFleet } from './decisions.ts'
import { ms, progress, type Report, report, table } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { spread } from './lib/statistics.ts'

const CALLERS = 4
/** The default: a follower campaigns after a silence of once to twice this time. */
const ELECTION_TIMEOUT_MS = 300
/** Load before each kill, so that the leader dies in the midst of work. */
const BEFORE_MS = 200
/** Requests are made for so long, and once more by each caller: so some are made after the kill, however long it takes. */
const LOAD_MS = 1_000

/** How long nothing is decided after kill -9 of the leader: from the signal to the first answer to a request made after it. */
export async function benchFailover(run: Run): Promise<Report> {
  progress(`failover: ${run.kills} kills of the leader under load`)
  const loaded = await startLoadedFleet(run)
  const outages: number[] = []
  for (let kill = 1; kill <= run.kills; kill++) {
    outages.push(await killLeader(loaded))
    if (kill % 20 === 0) progress(`failover: ${kill} of ${run.kills}`)
  }
  const { count: kills, ...figures } = spread(outages)
  const { p50Ms, p90Ms, p99Ms, maxMs } = figures
  const tableOf = (cell: (value: number) => string): string =>
    table(['kills', 'p50', 'p90', 'p99', 'max'], [[String(kills), ...[p50Ms, p90Ms, p99Ms, maxMs].map(cell)]])
  const full = report(
    { electionTimeoutMs: ELECTION_TIMEOUT_MS, ...figures, outages },
    tableOf((value) => `${ms(value)} (${(value / ELECTION_TIMEOUT_MS).toFixed(2)})`),
    [`The figures in parentheses are multiples of the election timeout (${ELECTION_TIMEOUT_MS} ms).`],
  )
  return { ...full, summary: tableOf(ms) }
}

/** Kills the leader under load, and starts it again. Returns how long nothing was decided, in ms. */
export async function killLeader({ fleet, load }: LoadedFleet): Promise<number> {
  await fleet.whole()
  const leader = fleet.processOf((await fleet.led()).node)
  const killing = pause(BEFORE_MS).then(async () => {
    const nowMs = Date.now()
    await leader.kill()
    return nowMs
  })
  const [killedMs, answers] = await Promise.all([killing, load.outage(CALLERS, LOAD_MS)])
  leader.start()
  return firstAnswerAfter(killedMs, answers) - killedMs
}

/** When the first request that was made after `killedMs` was answered. `answers`: pairs of asked and answered. */
function firstAnswerAfter(killedMs: number, answers: Float64Array): number {
  let first = Infinity
  for (let at = 0; at < answers.length; at += 2) {
    if (answers[at]! > killedMs) first = Math.min(first, answers[at + 1]!)
  }
  return first
}
