// Compares Concordat's sagas with DBOS, Restate and Temporal, which are installed outside the project's dependencies. All systems take turns on
// the same two PostgreSQL servers.
//
// DBOS keeps its state in one of those servers. Restate and Temporal have their own servers, so their steps record an idempotency key in the
// transaction that does the work. Temporal runs as its development server, which does not represent a production deployment. Concordat uses
// postgres.js, which prepares its statements; with `pg`, the server plans each statement again.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { installedPackages } from '../scripts/lib/packages.ts'
import { openAccountsIn } from './lib/accounts.ts'
import { withCpu } from './lib/cpu.ts'
import { type Load, startLoad } from './lib/load.ts'
import { callersText, progress, type Report } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { inTurns, perSecondOf, rateOf } from './lib/samples.ts'
import { connect, pidsOf, startTwoPostgres } from './lib/servers.ts'
import { type Median, median } from './lib/statistics.ts'
import { type Name, TITLES, WORKLOADS, type Workload } from './sagas/contender.ts'
import { type Line, reportSagas } from './sagas/report.ts'
import type * as sagasLoad from './sagas-load.ts'

/** Not in package.json: only this benchmark needs them. */
const RIVALS = {
  // The data source for `postgres` fails to start with version 5.
  '@dbos-inc/dbos-sdk': '4.27.6',
  '@dbos-inc/postgres-datasource': '4.24.16',
  '@restatedev/restate-sdk': '1.18.4',
  '@restatedev/restate-sdk-clients': '1.18.4',
  '@restatedev/restate-server': '1.8.1',
  '@temporalio/client': '1.29.0',
  '@temporalio/worker': '1.29.0',
  '@temporalio/workflow': '1.29.0',
}

const CALLERS = [8, 1]
const CALLERS_MAX = Math.max(...CALLERS)
const WARM_UP_SECONDS = 3
/** All contenders take turns in so many slices, and each pair of neighbours gives a ratio: what else the machine does is shared. */
const SLICES = 7
/** However long a figure may take: a saga of a slow contender has to fit into a slice. */
const SLICE_SECONDS_MIN = 0.5

type SagasLoad = Load<typeof sagasLoad>
type Way = { readonly name: Name | 'twoPhase'; readonly load: SagasLoad; readonly workload: Workload | 'twoPhase' }

/** Sagas beside those of others. All promise the same: each step takes effect exactly once, in the same PostgreSQL servers. */
export async function benchSagas(run: Run): Promise<Report> {
  const packages = installedPackages('saga-rivals', RIVALS)
  progress('sagas: starting two PostgreSQL servers, and the contenders')
  const servers = await startTwoPostgres(run, CALLERS_MAX, { max_connections: '400' })
  const loads = new Map<Name, SagasLoad>()
  for (const name of Object.keys(TITLES) as Name[]) {
    // A database of its own for each contender.
    const urls = servers.map((server) => server.url(name)) as [string, string]
    for (const server of servers) await openAccountsIn(server, name, CALLERS_MAX)
    for (const url of urls) await connect(run, url)`create table done (id text primary key)`
    const directory = join(run.directory, name)
    mkdirSync(directory)
    const setting = { urls, sessions: CALLERS_MAX, directory, packages }
    const load = await startLoad<typeof sagasLoad>(run, 'sagas-load.ts', { name, setting })
    run.defer(() => load.close().catch(() => {}))
    loads.set(name, load)
  }
  const lines: Line[] = []
  for (const workload of Object.keys(WORKLOADS) as Workload[]) {
    for (const callers of CALLERS) lines.push(await measure(loads, pidsOf(servers), workload, callers, run.seconds))
  }
  return reportSagas(lines)
}

async function measure(
  loads: ReadonlyMap<Name, SagasLoad>,
  databases: readonly number[],
  workload: Workload,
  callers: number,
  seconds: number,
): Promise<Line> {
  progress(`sagas: ${WORKLOADS[workload]}, ${callersText(callers)}`)
  const ways: Way[] = [...loads].map(([name, load]) => ({ name, load, workload }))
  // The same transfer in one transaction.
  if (workload === 'transfer') ways.push({ name: 'twoPhase', load: loads.get('concordat')!, workload: 'twoPhase' })
  for (const way of ways) await way.load.run(way.workload, callers, callers === CALLERS_MAX ? WARM_UP_SECONDS : 0.5)
  const sliceSeconds = Math.max(SLICE_SECONDS_MIN, seconds / SLICES)
  const measured = await inTurns(ways, SLICES, async ({ load, workload }) => {
    // Restate's server is a child of its load process.
    const slice = await withCpu({ all: [load.pid, ...databases] }, () => load.run(workload, callers, sliceSeconds))
    return { ...slice, perSecond: perSecondOf(slice), cpuMs: slice.cpuMs.all / slice.latencies.length }
  })
  const ours = measured[0]!
  return {
    workload,
    callers,
    contenders: measured.map((slices, at) => ({
      name: ways[at]!.name,
      rate: rateOf(callers, ...slices),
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
