// Money moves between two key-value stores, each in its own process, with one `add` in each. The disk baseline is a sequence of 4 KiB writes
// with O_DSYNC to a preallocated file. No durable operation can be faster.

import { freeAddresses, startAll } from '../lab/support/fleet/processes.ts'
import { storeProcess } from '../src/demo/local-fleet/index.ts'
import type * as keyValueLoad from './key-value-load.ts'
import { diskNote, measureDisk } from './lib/disk.ts'
import { COMPILE_SECONDS, startLoad } from './lib/load.ts'
import { cells, progress, type Report, report, table, times } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import type { Rate } from './lib/samples.ts'
import { CLUSTER, programOf, startFleet } from './lib/servers.ts'

const CALLERS = [1, 64, 256]
const WARM_UP_SECONDS = 1
const NAMES = ['left', 'right']

/** Transactions over two key-value stores, each a process of its own; the bare disk beside them. */
export async function benchKeyValue(run: Run): Promise<Report> {
  progress('key-value: starting three coordinators and two participants')
  const { addresses: coordinators } = await startFleet(run, { config: { participants: NAMES } })
  const stores = (await freeAddresses(NAMES.length)).map((address, index) => ({ name: NAMES[index]!, address }))
  const shared = { directory: run.directory, program: programOf(run), onUnexpectedEnd: progress }
  const processes = stores.map(({ name, address: listen }) =>
    storeProcess({ ...shared, config: { cluster: CLUSTER, name, listen, coordinators } }),
  )
  for (const each of processes) run.defer(() => each.stop())
  await startAll(processes)
  const load = await startLoad<typeof keyValueLoad>(run, 'key-value-load.ts', { coordinators, stores })
  const disk = [await measureDisk(run.directory, run.seconds / 2)]
  progress('key-value: warming up')
  await load.run(Math.max(...CALLERS), COMPILE_SECONDS)
  const lines: Rate[] = []
  for (const callers of CALLERS) {
    progress(`key-value: ${callers} callers`)
    await load.run(callers, WARM_UP_SECONDS)
    lines.push(await load.run(callers, run.seconds))
  }
  disk.push(await measureDisk(run.directory, run.seconds / 2))
  await load.close()

  const floorMs = Math.min(...disk.map(({ p50Ms }) => p50Ms))
  const head = ['callers', 'transfers per second', 'p50', 'p99', 'p50 vs. one durable write']
  const rows = lines.map((rate) => [String(rate.callers), ...cells(rate), times(rate.p50Ms / floorMs)])
  return report({ disk, lines }, table(head, rows), [diskNote(...disk)])
}
