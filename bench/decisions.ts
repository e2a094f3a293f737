// Measures a fleet without databases: `decisions` has three coordinators, and `five` has five. Each caller requests the commit of two prepared
// branches, waits for the decision and acknowledges it. An etcd cluster of the same size on the same disk receives writes of the same size from
// the same number of callers. The comparison needs `etcd` and `go`.

import type { Coordinators } from '../src/demo/local-fleet/index.ts'
import type * as decisionsLoad from './decisions-load.ts'
import { RECORD_BYTES } from './decisions-load.ts'
import { diskNote, measureDisk } from './lib/disk.ts'
import { etcdCells, startEtcd } from './lib/etcd.ts'
import { COMPILE_SECONDS, type Load, startLoad } from './lib/load.ts'
import { cells, progress, type Report, report, table } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { inTurns, type Rate } from './lib/samples.ts'
import { CLUSTER, type FleetOptions, startFleet } from './lib/servers.ts'

const CALLERS = [1, 16, 64, 256]
const WARM_UP_SECONDS = 1
/** Each figure is that of the median slice. */
const SLICES = 5
const HEAD = [
  'callers',
  'decisions per second',
  'p50',
  'p99',
  'etcd writes per second',
  'etcd p50',
  'etcd p99',
  'throughput vs. etcd',
]

/** Coordinators, and the process that asks them for decisions. */
export interface LoadedFleet {
  readonly fleet: Coordinators
  readonly load: Load<typeof decisionsLoad>
}

export async function startLoadedFleet(run: Run, options?: FleetOptions): Promise<LoadedFleet> {
  const fleet = await startFleet(run, options)
  const { addresses } = fleet
  const load = await startLoad<typeof decisionsLoad>(run, 'decisions-load.ts', { cluster: CLUSTER, addresses })
  return { fleet, load }
}

/** One line: ours and etcd's under so many callers. */
interface Line {
  readonly ours: Rate
  readonly etcd: Rate | undefined
}

/** How many decisions a second so many coordinators make durable, and how long one takes; etcd and the bare disk beside it. */
export async function benchDecisions(run: Run, members = 3): Promise<Report> {
  progress(`decisions: starting ${members} coordinators and, if it is there, etcd`)
  const etcd = await startEtcd(run, members)
  const { load } = await startLoadedFleet(run, { members })
  await load.run(8, 2 * COMPILE_SECONDS)
  const disk = [await measureDisk(run.directory, run.seconds / 2)]
  const lines: Line[] = []
  for (const callers of CALLERS) {
    progress(`decisions: ${callers} callers`)
    await load.run(callers, WARM_UP_SECONDS)
    const [ours, theirs] = await inTurns([load, etcd], SLICES, (way) => way.run(callers, run.seconds / SLICES))
    lines.push({ ours: medianOf(ours)!, etcd: medianOf(theirs) })
  }
  disk.push(await measureDisk(run.directory, run.seconds / 2))

  const rows = lines.map(({ ours, etcd }) => [String(ours.callers), ...cells(ours), ...etcdCells(ours, etcd)])
  const notes = etcd.skipped !== undefined ? [`etcd: ${etcd.skipped}.`] : []
  const figures = { recordBytes: RECORD_BYTES, disk, lines, etcdSkipped: etcd.skipped }
  const summary = table(withoutEtcdLatency(HEAD), rows.map(withoutEtcdLatency))
  return { ...report(figures, table(HEAD, rows), [diskNote(...disk), ...notes]), summary }
}

function withoutEtcdLatency(row: readonly string[]): readonly string[] {
  return row.filter((_, column) => !HEAD[column]!.startsWith('etcd p'))
}

function medianOf(slices: readonly (Rate | undefined)[]): Rate | undefined {
  const rates = slices.filter((rate) => rate !== undefined)
  return rates.sort((a, b) => a.perSecond - b.perSecond)[Math.floor(rates.length / 2)]
}
