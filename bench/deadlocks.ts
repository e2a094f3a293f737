import postgresJs from 'postgres'
import type * as localdb from '../src/localdb/index.ts'
import { type DeadlocksJob, HELD_ROW, ROWS_PER_CALLER } from './deadlocks-load.ts'
import { reached } from './decisions.ts'
import { built } from './lib/built.ts'
import { Coordinators } from './lib/coordinators.ts'
import { cpuMsOf } from './lib/cpu.ts'
import { type Median, median } from './lib/median.ts'
import { count, ms, progress, type Report, type Run, table } from './lib/report.ts'
import { type Rate, Samples, type Stretch } from './lib/samples.ts'
import { Worker } from './lib/worker.ts'

const CALLERS = 32
const WAITING = 8
const WARM_UP_SECONDS = 1
/** With detection and without in turn: neighbours share what else the machine does. Long enough for several looks at the databases. */
const SLICE_SECONDS = 1
const DEADLOCKS = 50
/** What the detector may cost, as a share of the throughput. */
const COST_MAX = 0.02

type Load = Worker<DeadlocksJob, Stretch>

interface Line {
  readonly waiting: number
  readonly on: Rate
  readonly off: Rate
  /** Of each pair of slices: with detection by without. */
  readonly throughput: Median
  readonly cpu: Median | undefined
}

/** One slice: transactions a second, and CPU time for each. */
interface Slice {
  readonly perSecond: number
  readonly cpuMs: number | undefined
}

/** What deadlock detection costs, and how soon a deadlock over two databases ends. */
export async function benchDeadlocks(run: Run): Promise<Report> {
  progress('deadlocks: starting two PostgreSQL servers and three coordinators')
  const { LocalServers } = await built<typeof localdb>('localdb')
  const servers = new LocalServers()
  try {
    return await benchOn(servers, run)
  } finally {
    await servers.close()
  }
}

async function benchOn(servers: localdb.LocalServers, run: Run): Promise<Report> {
  const settings = { max_prepared_transactions: String(4 * CALLERS) }
  const [left, right] = await Promise.all([servers.startPostgres({ settings }), servers.startPostgres({ settings })])
  const urls = [left.url(), right.url()] as const
  await Promise.all(urls.map(openAccounts))
  const resources = urls.map((url, index) => ({ name: ['left', 'right'][index], kind: 'postgres', url }))
  const coordinators = await Coordinators.start(run.directory, run.profile, { config: { resources } })
  const load: Load = new Worker('deadlocks-load.ts', run.profile)
  try {
    await load.run({ kind: 'open', coordinators: coordinators.addresses, urls, sessions: 2 * CALLERS })
    const pids = [load.pid, ...coordinators.pids, ...[left, right].flatMap(({ pid }) => pid ?? [])]
    const lines = [await measure(load, pids, 0, run.seconds), await measure(load, pids, WAITING, run.seconds)]
    progress(`deadlocks: ${DEADLOCKS} of them`)
    const broken = new Samples()
    broken.merge(await load.run({ kind: 'break', count: DEADLOCKS }))
    await load.run({ kind: 'close' })
    return report(lines, broken.rate(2))
  } finally {
    await load.stop()
    await coordinators.stop()
  }
}

async function measure(load: Load, pids: readonly number[], waiting: number, seconds: number): Promise<Line> {
  progress(
    `deadlocks: ${CALLERS} callers, ${waiting === 0 ? 'no transaction waits' : `${waiting} wait in each database`}`,
  )
  const samples = { on: new Samples(), off: new Samples() }
  const slices = { on: [] as Slice[], off: [] as Slice[] }
  const job = { kind: 'run', waiting, callers: CALLERS } as const
  for (const detection of [true, false]) await load.run({ ...job, detection, seconds: WARM_UP_SECONDS })
  for (let pair = 0; pair < seconds / SLICE_SECONDS; pair++) {
    // Each goes first every other time.
    for (const way of pair % 2 === 0 ? (['on', 'off'] as const) : (['off', 'on'] as const)) {
      const beforeMs = cpuMsOf(pids)
      const stretch = await load.run({ ...job, detection: way === 'on', seconds: SLICE_SECONDS })
      const usedMs = beforeMs === undefined ? undefined : cpuMsOf(pids)! - beforeMs
      const made = stretch.latencies.length
      samples[way].merge(stretch)
      slices[way].push({
        perSecond: (1000 * made) / stretch.elapsedMs,
        cpuMs: usedMs === undefined ? undefined : usedMs / made,
      })
    }
  }
  const ratios = (of: (slice: Slice) => number): Median =>
    median(slices.on.map((on, at) => of(on) / of(slices.off[at]!)))
  return {
    waiting,
    on: samples.on.rate(CALLERS),
    off: samples.off.rate(CALLERS),
    throughput: ratios(({ perSecond }) => perSecond),
    cpu: slices.on[0]?.cpuMs === undefined ? undefined : ratios(({ cpuMs }) => cpuMs!),
  }
}

async function openAccounts(url: string): Promise<void> {
  const sql = postgresJs(url, { max: 1, onnotice: () => {} })
  await sql`create table accounts (id int primary key, balance bigint not null)`
  await sql`insert into accounts select id, 0 from generate_series(0, ${CALLERS * ROWS_PER_CALLER}::int) id`
  await sql`insert into accounts select id, 0 from generate_series(${HELD_ROW}::int, ${HELD_ROW + WAITING}::int) id`
  await sql`vacuum analyze accounts`
  await sql.end()
}

function report(lines: readonly Line[], broken: Rate): Report {
  const head = ['load', 'with, per second', 'p50', 'p99', 'without', 'p50', 'p99', 'throughput', 'CPU time']
  const rows = lines.map(({ waiting, on, off, throughput, cpu }) => [
    nameOf(waiting),
    ...[on, off].flatMap(({ perSecond, p50Ms, p99Ms }) => [count(perSecond), ms(p50Ms), ms(p99Ms)]),
    show(throughput),
    cpu === undefined ? '–' : show(cpu),
  ])
  const marks = lines.map(
    ({ waiting, throughput: { low, high } }) =>
      `- Goal: less than 2 % of the throughput, ${nameOf(waiting)}: ${verdict(1 - high, 1 - low)}.`,
  )
  const times = `- From the statement that closes a circle to its victim's error, over ${DEADLOCKS} deadlocks: p50 ${ms(broken.p50Ms)}, p99 ${ms(broken.p99Ms)}.`
  const within = `- Goal: p99 within a second: ${reached(broken.p99Ms < 1_000)}.`
  return { text: [table(head, rows), '', times, ...marks, within].join('\n'), figures: { lines, broken } }
}

function nameOf(waiting: number): string {
  return waiting === 0 ? 'no transaction waits' : `${waiting} more wait in each database`
}

export function show({ value, low, high }: Median): string {
  return `${value.toFixed(3)} (${low.toFixed(3)} to ${high.toFixed(3)})`
}

/** Says so when these figures can't tell. */
export function verdict(costMin: number, costMax: number): string {
  if (costMax < COST_MAX) return reached(true)
  return costMin > COST_MAX ? reached(false) : 'open, the interval holds both'
}
