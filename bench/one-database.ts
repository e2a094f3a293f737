// Both sides use `pg`, each in its own process, and Concordat is configured with a deciding database. In the second workload, the baseline calls
// `send` of pg-boss on the connection of its transaction. Neither side runs a consumer. The sides take turns as in peers.ts, and each pair of
// slices gives one ratio.

import { installedPackages } from '../scripts/lib/packages.ts'
import { openAccounts } from './lib/accounts.ts'
import { startLoad } from './lib/load.ts'
import {
  callersText,
  callersTitle,
  count,
  interval,
  progress,
  type Report,
  rateWithRatio,
  report,
  table,
} from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { inTurns, perSecondOf, slicesIn, warmUp } from './lib/samples.ts'
import { connect, startPostgres } from './lib/servers.ts'
import { type Median, median, medianRatio } from './lib/statistics.ts'
import type * as oneDatabaseLoad from './one-database-load.ts'
import type { Side, Workload } from './one-database-load.ts'

/** Not in package.json: only this benchmark needs it. */
const RIVALS = { 'pg-boss': '12.45.0' }

const CALLERS = [32, 8, 1]
const CALLERS_MAX = Math.max(...CALLERS)

const TITLES: Readonly<Record<Workload, readonly [workload: string, baseline: string]>> = {
  update: ['one `UPDATE`', '`BEGIN` … `COMMIT`'],
  message: ['one `UPDATE` and one message', `pg-boss ${RIVALS['pg-boss']}`],
}

interface Line {
  readonly workload: Workload
  readonly callers: number
  readonly perSecond: Readonly<Record<Side, number>>
  readonly ratio: Median
}

/** What `transaction()` and the outbox cost when a transaction uses only one database. */
export async function benchOneDatabase(run: Run): Promise<Report> {
  const packages = installedPackages('outbox-rivals', RIVALS)
  progress('one-database: starting a PostgreSQL server')
  const url = (await startPostgres(run, { max_connections: '200' })).url()
  await openAccounts(url, CALLERS_MAX)
  // Two processes, because Concordat's async context slows down every promise in its process.
  const start = (side: Side) =>
    startLoad<typeof oneDatabaseLoad>(run, 'one-database-load.ts', { side, url, callers: CALLERS_MAX, packages })
  const loads = [await start('concordat'), await start('baseline')] as const
  const slices = slicesIn(run.seconds)
  const lines: Line[] = []
  for (const workload of Object.keys(TITLES) as Workload[]) {
    for (const load of loads) {
      await warmUp(run.warmUp, async (seconds) => (await load.run(workload, CALLERS_MAX, seconds)).latencies.length)
    }
    for (const callers of CALLERS) {
      progress(`one-database: ${workload}, ${callersText(callers)}`)
      const [ours, theirs] = await inTurns(loads, slices, async (load) =>
        perSecondOf(await load.run(workload, callers, run.seconds / slices)),
      )
      const perSecond = { concordat: median(ours).value, baseline: median(theirs).value }
      lines.push({ workload, callers, perSecond, ratio: medianRatio(ours, theirs) })
    }
  }
  // pg-boss stores nothing, and raises no error, if it does not know the queue.
  const sql = connect(run, url)
  for (const [load, name] of [
    [loads[0], 'concordat_outbox'],
    [loads[1], 'pgboss.job'],
  ] as const) {
    const [[row], sent] = [await sql`select count(*)::int as stored from ${sql(name)}`, await load.sent()]
    if (row?.stored !== sent) throw new Error(`${sent} messages were sent, but ${name} has ${row?.stored}`)
  }
  return reportOf(lines)
}

function reportOf(lines: readonly Line[]): Report {
  const head = [
    'transaction',
    'baseline',
    'callers',
    'Concordat per second',
    'baseline per second',
    'ratio (95% confidence interval)',
  ]
  const rows = Object.entries(TITLES).flatMap(([workload, titles]) =>
    lines
      .filter((line) => line.workload === workload)
      .toReversed()
      .map(({ callers, perSecond, ratio }) => [
        ...titles,
        String(callers),
        count(perSecond.concordat),
        count(perSecond.baseline),
        interval(ratio),
      ]),
  )
  return { ...report({ lines }, table(head, rows)), summary: summaryOf(lines) }
}

function summaryOf(lines: readonly Line[]): string {
  const rows = Object.entries(TITLES).map(([workload, titles]) => [
    titles.join(', against '),
    ...lines
      .filter((line) => line.workload === workload)
      .toReversed()
      .map(({ perSecond, ratio }) => rateWithRatio(perSecond.concordat, ratio, 3)),
  ])
  return table(['transactions per second', ...CALLERS.toReversed().map(callersTitle)], rows)
}
