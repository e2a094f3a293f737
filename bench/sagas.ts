import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import postgresJs from 'postgres'
import { installedPackages } from '../scripts/lib/packages.mjs'
import type * as localdb from '../src/localdb/index.ts'
import { openAccounts } from './lib/accounts.ts'
import { built } from './lib/built.ts'
import { type Median, median } from './lib/median.ts'
import { progress, type Report, type Run } from './lib/report.ts'
import { Samples, type Stretch } from './lib/samples.ts'
import { Worker } from './lib/worker.ts'
import { type Name, TITLES, WORKLOADS, type Workload } from './sagas/contender.ts'
import { allCpuMsOf } from './sagas/cpu.ts'
import { type Line, reportSagas } from './sagas/report.ts'
import type { SagasJob } from './sagas-load.ts'

/** Not in package.json: only this benchmark needs them. */
const RIVALS = {
  // The newest release with a data source for `postgres`.
  '@dbos-inc/dbos-sdk': '4.27.6',
  '@dbos-inc/postgres-datasource': '4.24.16',
  '@restatedev/restate-sdk': '1.17.2',
  '@restatedev/restate-sdk-clients': '1.17.2',
  '@restatedev/restate-server': '1.8.1',
  '@temporalio/client': '1.27.0',
  '@temporalio/worker': '1.27.0',
  '@temporalio/workflow': '1.27.0',
}

const CALLERS = [8, 1]
const CALLERS_MAX = Math.max(...CALLERS)
const WARM_UP_SECONDS = 3
/** All contenders take turns in so many slices, and each pair of neighbours gives a ratio: what else the machine does is shared. */
const SLICES = 7
/** However long a figure may take: a saga of a slow contender has to fit into a slice. */
const SLICE_SECONDS_MIN = 0.5

type Load = Worker<SagasJob, Stretch>
type Way = { readonly name: Name | 'twoPhase'; readonly load: Load; readonly workload: Workload | 'twoPhase' }

/** Sagas beside those of others. All promise the same: each step takes effect exactly once, in the same PostgreSQL servers. */
export async function benchSagas(run: Run): Promise<Report> {
  const packages = installedPackages('saga-rivals', RIVALS)
  progress('sagas: starting two PostgreSQL servers, and the contenders')
  const { LocalServers } = await built<typeof localdb>('localdb')
  const servers = new LocalServers()
  const loads = new Map<Name, Load>()
  try {
    const settings = { max_prepared_transactions: String(4 * CALLERS_MAX), max_connections: '400' }
    const both = [await servers.startPostgres({ settings }), await servers.startPostgres({ settings })]
    for (const name of Object.keys(TITLES) as Name[]) {
      const urls = both.map((server) => server.url(name)) as [string, string]
      for (const server of both) await openOwn(server, name)
      const directory = join(run.directory, name)
      mkdirSync(directory)
      const load: Load = new Worker('sagas-load.ts', run.profile)
      loads.set(name, load)
      await load.run({ kind: 'open', name, setting: { urls, sessions: CALLERS_MAX, directory, packages } })
    }
    const databases = both.flatMap(({ pid }) => pid ?? [])
    const lines: Line[] = []
    for (const workload of Object.keys(WORKLOADS) as Workload[]) {
      for (const callers of CALLERS) lines.push(await measure(loads, databases, workload, callers, run.seconds))
    }
    return reportSagas(lines)
  } finally {
    for (const load of loads.values()) {
      await load.run({ kind: 'close' }).catch(() => {})
      await load.stop()
    }
    await servers.close()
  }
}

/** A database of its own for each contender. */
async function openOwn(server: localdb.LocalServer, name: string): Promise<void> {
  const sql = postgresJs(server.url(), { max: 1, onnotice: () => {} })
  await sql.unsafe(`create database "${name}"`)
  await sql.end()
  await openAccounts(server.url(name), CALLERS_MAX)
  const own = postgresJs(server.url(name), { max: 1, onnotice: () => {} })
  await own`create table done (id text primary key)`
  await own.end()
}

async function measure(
  loads: ReadonlyMap<Name, Load>,
  databases: readonly number[],
  workload: Workload,
  callers: number,
  seconds: number,
): Promise<Line> {
  progress(`sagas: ${WORKLOADS[workload]}, ${callers === 1 ? '1 caller' : `${callers} callers`}`)
  const ways: Way[] = [...loads].map(([name, load]) => ({ name, load, workload }))
  // The same transfer in one transaction.
  if (workload === 'transfer') ways.push({ name: 'twoPhase', load: loads.get('concordat')!, workload: 'twoPhase' })
  const measured = ways.map((way) => ({ way, samples: new Samples(), slices: [] as Slice[] }))
  for (const way of ways) await way.load.run(jobOf(way, callers, callers === CALLERS_MAX ? WARM_UP_SECONDS : 0.5))
  for (let slice = 0; slice < SLICES; slice++) {
    // The order turns around every other time.
    for (const { way, samples, slices } of slice % 2 === 0 ? measured : measured.toReversed()) {
      // Restate's server is a child of its load process.
      const pids = [way.load.pid, ...databases]
      const before = allCpuMsOf(pids)
      const stretch = await way.load.run(jobOf(way, callers, Math.max(SLICE_SECONDS_MIN, seconds / SLICES)))
      const count = stretch.latencies.length
      samples.merge(stretch)
      slices.push({
        perSecond: (count / stretch.elapsedMs) * 1000,
        cpuMs: (allCpuMsOf(pids) - before) / count,
      })
    }
  }
  const ours = measured[0]!.slices
  return {
    workload,
    callers,
    contenders: measured.map(({ way, samples, slices }) => ({
      name: way.name,
      rate: samples.rate(callers),
      cpuMs: medianOfKnown(slices.map(({ cpuMs }) => cpuMs)).value,
      throughput: median(ours.map(({ perSecond }, slice) => perSecond / slices[slice]!.perSecond)),
      cpu: medianOfKnown(ours.map(({ cpuMs }, slice) => cpuMs / slices[slice]!.cpuMs)),
    })),
  }
}

/** The CPU time of a slice is unknown when a process ended while it was read. Such a value would disturb the order of the others. */
function medianOfKnown(values: readonly number[]): Median {
  return median(values.filter(Number.isFinite))
}

/** One slice: sagas a second, and CPU time for each, of the application and its databases. */
interface Slice {
  readonly perSecond: number
  readonly cpuMs: number
}

function jobOf({ workload }: Way, callers: number, seconds: number): SagasJob {
  return { kind: 'run', workload, callers, seconds }
}
