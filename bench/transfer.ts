// One application moves money between two PostgreSQL servers, with one UPDATE in each. The decision is stored in a fleet or in a deciding
// database.
//
// The baseline is hand-written two-phase commit: PREPARE TRANSACTION on both servers, one durable write to a local file as the decision, and
// COMMIT PREPARED on both. It has no recovery: it does not survive the loss of its disk, and it leaves branches prepared if the application
// crashes. Both sides take turns in slices.

import type postgresJs from 'postgres'
import { openAccounts } from './lib/accounts.ts'
import { COMPILE_SECONDS, startLoad } from './lib/load.ts'
import { cells, progress, type Report, report, table, times } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { inTurns, type Rate, rateOf } from './lib/samples.ts'
import { connect, resolving, startFleet, startTwoPostgres } from './lib/servers.ts'
import type * as transferLoad from './transfer-load.ts'
import type { Driver } from './transfer-load.ts'

const SETUPS: readonly Setup[] = [
  { driver: 'postgres', decideIn: 'fleet' },
  { driver: 'pg', decideIn: 'fleet' },
  { driver: 'pg', decideIn: 'database' },
]
const WAYS = ['concordat', 'handWritten'] as const
const CALLERS = [1, 8, 32]
const CALLERS_MAX = Math.max(...CALLERS)
const WARM_UP_SECONDS = 1
/** Each figure is gathered in so many slices. */
const SLICES = 5

interface Setup {
  readonly driver: Driver
  readonly decideIn: 'fleet' | 'database'
}

interface Line extends Setup {
  readonly ours: Rate
  readonly floor: Rate
}

/** A transfer between two PostgreSQL servers, against the same written by hand with a local log in place of coordinators. */
export async function benchTransfer(run: Run): Promise<Report> {
  progress('transfer: starting two PostgreSQL servers and three coordinators')
  const urls = (await startTwoPostgres(run, CALLERS_MAX)).map((server) => server.url())
  await Promise.all(urls.map((url) => openAccounts(url, CALLERS_MAX)))
  const { addresses } = await startFleet(run, resolving(urls))
  const lines: Line[] = []
  for (const { driver, decideIn } of SETUPS) {
    // With a deciding database, recovery keeps one more session free.
    const [coordinators, sessions] = decideIn === 'fleet' ? [addresses, CALLERS_MAX] : [[], CALLERS_MAX + 1]
    const options = { coordinators, urls, driver, sessions, directory: run.directory }
    const load = await startLoad<typeof transferLoad>(run, 'transfer-load.ts', options)
    for (const way of WAYS) await load.run(way, CALLERS_MAX, 4 * COMPILE_SECONDS)
    for (const callers of CALLERS) {
      progress(`transfer: ${callers} callers with ${driver}, decided in the ${decideIn}`)
      for (const way of WAYS) await load.run(way, callers, WARM_UP_SECONDS)
      const [ours, floor] = await inTurns(WAYS, SLICES, (way) => load.run(way, callers, run.seconds / SLICES))
      lines.push({ driver, decideIn, ours: rateOf(callers, ...ours), floor: rateOf(callers, ...floor) })
    }
    await load.close()
    await load.stop()
  }
  await Promise.all(urls.map((url) => checkNothingPrepared(connect(run, url))))
  return reportOf(lines)
}

/** A benchmark that leaves locks behind has measured something else. */
async function checkNothingPrepared(sql: postgresJs.Sql): Promise<void> {
  const [row] = await sql<{ left: number }[]>`select count(*)::int as left from pg_prepared_xacts`
  if (row?.left !== 0) throw new Error(`${row?.left} prepared transactions are left in a database`)
}

function reportOf(lines: readonly Line[]): Report {
  const rate = ['per second', 'p50', 'p99']
  const head = [
    'driver',
    'decided in',
    'callers',
    ...rate,
    ...rate.map((title) => `hand-written ${title}`),
    'throughput ratio',
    'p50 ratio',
  ]
  const rows = lines.map(({ driver, decideIn, ours, floor }) => [
    driver,
    decideIn,
    String(ours.callers),
    ...cells(ours),
    ...cells(floor),
    times(ours.perSecond / floor.perSecond),
    times(ours.p50Ms / floor.p50Ms),
  ])
  return report({ lines }, table(head, rows))
}
