// The workload of decisions.ts runs on a fleet with the built-in log, and on a fleet that keeps its log in three etcd members on the same disk.
//
// The failover times only compare the two logs with each other. They are measured right after the throughput, while both fleets and etcd share
// the machine. failover.ts measures a new fleet that has the machine to itself.

import { join } from 'node:path'
import { findEtcd, LocalEtcd } from '../src/demo/local-databases/index.ts'
import { startLoadedFleet } from './decisions.ts'
import { RECORD_BYTES } from './decisions-load.ts'
import { killLeader } from './failover.ts'
import { count, ms, progress, type Report, report, table, times } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { inTurns, type Rate } from './lib/samples.ts'
import { median } from './lib/statistics.ts'

const CALLERS = [1, 16, 64, 256]
/** Each figure is the median of so many slices, in which the two take turns. */
const SLICES = 5
const WARM_UP_SECONDS = 1
const KILLS_MAX = 20

interface Line {
  readonly callers: number
  readonly own: readonly Rate[]
  readonly etcd: readonly Rate[]
}

/** The coordinators' own log beside a log in etcd: how many decisions a second, how long one takes, and a failover. */
export async function benchLogs(run: Run): Promise<Report> {
  if (findEtcd() === undefined) return report({}, 'Skipped: there is no `etcd` (Debian: apt install etcd-server).')
  progress('logs: starting etcd and two fleets')
  const cluster = await LocalEtcd.start({ members: 3 })
  run.defer(() => cluster.stop())
  const log = { kind: 'etcd', endpoints: cluster.endpoints }
  const both = [
    await startLoadedFleet(run, { directory: join(run.directory, 'own') }),
    await startLoadedFleet(run, { directory: join(run.directory, 'etcd'), config: { log } }),
  ] as const
  const lines: Line[] = []
  for (const callers of CALLERS) {
    progress(`logs: ${callers} callers`)
    for (const { load } of both) await load.run(callers, WARM_UP_SECONDS)
    const [own, etcd] = await inTurns(both, SLICES, ({ load }) => load.run(callers, run.seconds / SLICES))
    lines.push({ callers, own, etcd })
  }
  const kills = Math.min(run.kills, KILLS_MAX)
  progress(`logs: ${kills} kills of each leader`)
  const [own, etcd] = await inTurns(both, kills, killLeader)
  return reportOf(lines, { own, etcd })
}

function reportOf(
  lines: readonly Line[],
  outages: { readonly own: readonly number[]; readonly etcd: readonly number[] },
): Report {
  const rate = (rates: readonly Rate[]): number => median(rates.map(({ perSecond }) => perSecond)).value
  const half = (rates: readonly Rate[]): number => median(rates.map(({ p50Ms }) => p50Ms)).value
  const head = ['callers', 'built-in log, per second', 'p50', 'etcd log, per second', 'p50', 'etcd / built-in']
  const rows = lines.map(({ callers, own, etcd }) => [
    String(callers),
    count(rate(own)),
    ms(half(own)),
    count(rate(etcd)),
    ms(half(etcd)),
    times(rate(etcd) / rate(own)),
  ])
  const longest = (values: readonly number[]): string =>
    `median ${ms(median(values).value)}, max ${ms(Math.max(...values))}`
  const failover = `Failover time after \`kill -9\` of the leader (${outages.own.length} kills each). Built-in log: ${longest(outages.own)}. etcd log: ${longest(outages.etcd)}.`
  return report({ recordBytes: RECORD_BYTES, lines, outages }, table(head, rows), [failover])
}
