// With 32 callers, deadlock detection is switched on and off in alternating slices. In the second workload, additional transactions stay blocked
// on locks without forming a cycle. The figures in parentheses are 95% confidence intervals.

import type postgresJs from 'postgres'
import type * as deadlocksLoad from './deadlocks-load.ts'
import { HELD_ROW, ROWS_PER_CALLER } from './deadlocks-load.ts'
import { withCpu } from './lib/cpu.ts'
import { type Load, startLoad } from './lib/load.ts'
import { cells, interval, ms, progress, type Report, report, table } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { inTurns, perSecondOf, type Rate, rateOf } from './lib/samples.ts'
import { connect, pidsOf, resolving, startFleet, startTwoPostgres } from './lib/servers.ts'
import { type Median, medianRatio } from './lib/statistics.ts'

const CALLERS = 32
const WAITING = 8
const WARM_UP_SECONDS = 1
/** With detection and without in turn: neighbours share what else the machine does. Long enough for several looks at the databases. */
const SLICE_SECONDS = 1
const DEADLOCKS = 50

interface Line {
  readonly waiting: number
  readonly on: Rate
  readonly off: Rate
  /** Of each pair of slices: with detection by without. */
  readonly throughput: Median
  readonly cpu: Median
}

/** What deadlock detection costs, and how soon a deadlock over two databases ends. */
export async function benchDeadlocks(run: Run): Promise<Report> {
  progress('deadlocks: starting two PostgreSQL servers and three coordinators')
  const servers = await startTwoPostgres(run, CALLERS)
  const urls = servers.map((server) => server.url())
  await Promise.all(urls.map((url) => openRows(connect(run, url))))
  const fleet = await startFleet(run, resolving(urls))
  const options = { coordinators: fleet.addresses, urls, sessions: 2 * CALLERS }
  const load = await startLoad<typeof deadlocksLoad>(run, 'deadlocks-load.ts', options)
  const pids = pidsOf([load, ...fleet.processes, ...servers])
  const lines = [await measure(load, pids, 0, run.seconds), await measure(load, pids, WAITING, run.seconds)]
  progress(`deadlocks: ${DEADLOCKS} of them`)
  const broken = rateOf(2, await load.breakMany(DEADLOCKS))
  await load.close()
  return reportOf(lines, broken)
}

async function measure(
  load: Load<typeof deadlocksLoad>,
  all: readonly number[],
  waiting: number,
  seconds: number,
): Promise<Line> {
  progress(`deadlocks: ${CALLERS} callers, ${nameOf(waiting)}`)
  for (const detection of [true, false]) await load.run(detection, waiting, CALLERS, WARM_UP_SECONDS)
  const [on, off] = await inTurns([true, false], seconds / SLICE_SECONDS, (detection) =>
    withCpu({ all }, () => load.run(detection, waiting, CALLERS, SLICE_SECONDS)),
  )
  const ratios = (of: (slice: (typeof on)[number]) => number): Median => medianRatio(on.map(of), off.map(of))
  return {
    waiting,
    on: rateOf(CALLERS, ...on),
    off: rateOf(CALLERS, ...off),
    throughput: ratios(perSecondOf),
    cpu: ratios(({ cpuMs, latencies }) => cpuMs.all / latencies.length),
  }
}

async function openRows(sql: postgresJs.Sql): Promise<void> {
  await sql`create table accounts (id int primary key, balance bigint not null)`
  await sql`insert into accounts select id, 0 from generate_series(0, ${CALLERS * ROWS_PER_CALLER}::int) id`
  await sql`insert into accounts select id, 0 from generate_series(${HELD_ROW}::int, ${HELD_ROW + WAITING}::int) id`
  await sql`vacuum analyze accounts`
}

function reportOf(lines: readonly Line[], broken: Rate): Report {
  const head = [
    'workload',
    'detection on, per second',
    'p50',
    'p99',
    'detection off, per second',
    'p50',
    'p99',
    'throughput, on / off',
    'CPU time, on / off',
  ]
  const rows = lines.map(({ waiting, on, off, throughput, cpu }) => [
    nameOf(waiting),
    ...[on, off].flatMap(cells),
    interval(throughput),
    Number.isNaN(cpu.value) ? '–' : interval(cpu),
  ])
  return report({ lines, broken }, table(head, rows), [
    `Time from the statement that closes a cycle until the victim receives its error (${DEADLOCKS} deadlocks): p50 ${ms(broken.p50Ms)}, p99 ${ms(broken.p99Ms)}.`,
  ])
}

function nameOf(waiting: number): string {
  return waiting === 0 ? 'no lock waits' : `${waiting} blocked transactions per database`
}
