// Money moves from a PostgreSQL server to a service over HTTP. The service either returns its vote with the response to the application's
// request, or receives a separate prepare call. The hand-written baseline runs the same two phases without coordinators. CPU times are per
// transfer.

import { randomBytes } from 'node:crypto'
import type postgresJs from 'postgres'
import { freePorts } from '../src/demo/local-databases/index.ts'
import { until } from '../src/demo/local-fleet/index.ts'
import { BALANCE, openAccounts } from './lib/accounts.ts'
import { withCpu } from './lib/cpu.ts'
import { COMPILE_SECONDS, type Load, startLoad } from './lib/load.ts'
import { cells, ms, progress, type Report, report, table, times } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { inTurns, type Rate, rateOf } from './lib/samples.ts'
import { CLUSTER, connect, pidsOf, startFleet, startPostgres } from './lib/servers.ts'
import { sum } from './lib/statistics.ts'
import type * as servicesLoad from './services-load.ts'
import type { ServicesWay } from './services-load.ts'
import type * as savingsLoad from './services-savings.ts'

const CALLERS = [1, 8, 32]
const CALLERS_MAX = Math.max(...CALLERS)
const WARM_UP_SECONDS = 1
/** Each figure is gathered in so many slices. */
const SLICES = 10
const SETTLED_MS = 10_000

const WAYS: Readonly<Record<ServicesWay, string>> = {
  voted: 'Concordat, vote in the response',
  asked: 'Concordat, separate prepare call',
  handWritten: 'hand-written',
}

/** One way with so many callers. */
interface Line extends Rate {
  readonly way: ServicesWay
  /** CPU time of one transfer in each kind of process; not a number where the system does not tell. */
  readonly cpuMs: Readonly<Record<string, number>>
}

/** A transfer from a PostgreSQL server to a service that is called over HTTP, against the same written by hand. */
export async function benchServices(run: Run): Promise<Report> {
  progress('services: starting a PostgreSQL server, a service and three coordinators')
  const { directory, seconds } = run
  const server = await startPostgres(run, { max_prepared_transactions: String(4 * CALLERS_MAX) })
  const database = server.url()
  await openAccounts(database, CALLERS_MAX)
  const [port = 0] = await freePorts(1)
  const [url, secret] = [`http://127.0.0.1:${port}`, randomBytes(16).toString('hex')]
  const fleet = await startFleet(run, {
    config: {
      resources: [{ name: 'accounts', kind: 'postgres', url: database }],
      participants: [{ name: 'savings', url: `${url}/concordat`, secret }],
    },
  })
  const savings = await startLoad<typeof savingsLoad>(run, 'services-savings.ts', {
    port,
    clusterId: CLUSTER,
    secret,
    directory,
  })
  const options = { coordinators: fleet.addresses, database, savings: url, sessions: CALLERS_MAX, directory }
  const load = await startLoad<typeof servicesLoad>(run, 'services-load.ts', options)
  const groups: Readonly<Record<string, readonly number[]>> = {
    application: [load.pid],
    service: [savings.pid],
    coordinators: pidsOf(fleet.processes),
    database: pidsOf([server]),
  }
  progress('services: warming up')
  const ways = Object.keys(WAYS) as ServicesWay[]
  for (const way of ways) await load.run(way, CALLERS_MAX, COMPILE_SECONDS)
  const lines: Line[] = []
  for (const callers of CALLERS) {
    progress(`services: ${callers} callers`)
    for (const way of ways) await load.run(way, callers, WARM_UP_SECONDS)
    const all = await inTurns(ways, SLICES, (way) => withCpu(groups, () => load.run(way, callers, seconds / SLICES)))
    for (const [at, slices] of all.entries()) {
      const made = sum(slices.map(({ latencies }) => latencies.length))
      const used = Object.keys(groups).map((name) => [name, sum(slices.map(({ cpuMs }) => cpuMs[name]!)) / made])
      lines.push({ way: ways[at]!, ...rateOf(callers, ...slices), cpuMs: Object.fromEntries(used) })
    }
  }
  await load.close()
  await checkMoney(connect(run, database), savings)
  return reportOf(lines)
}

/** What left the database has reached the service: a benchmark that loses money has measured something else. */
async function checkMoney(sql: postgresJs.Sql, savings: Load<typeof savingsLoad>): Promise<void> {
  const [row] = await sql<{ paid: number }[]>`select sum(${BALANCE}::bigint - balance)::int as paid from accounts`
  const isBooked = async (): Promise<boolean> => (await savings.booked()) === row?.paid
  await until(`the service has booked the ${row?.paid} that were paid`, isBooked, SETTLED_MS)
}

function reportOf(lines: readonly Line[]): Report {
  const names = Object.keys(lines[0]!.cpuMs)
  const ratioOf = ({ callers, p50Ms }: Line): number =>
    p50Ms / lines.find((line) => line.way === 'handWritten' && line.callers === callers)!.p50Ms
  const cpuTitles = [...names.map((name) => `CPU: ${name}`), 'CPU: total']
  const head = ['variant', 'callers', 'per second', 'p50', 'p99', 'p50 vs. hand-written', ...cpuTitles]
  const rows = lines.map((line) => {
    const each = Object.values(line.cpuMs)
    return [WAYS[line.way], String(line.callers), ...cells(line), times(ratioOf(line)), ...[...each, sum(each)].map(ms)]
  })
  return report({ lines }, table(head, rows))
}
