// Three processes run a replicated log. Each caller proposes a command with a 256-byte value and waits until it is applied. The callers run
// first in the leader's process, and then in the process of a follower, which forwards the commands to the leader. Three etcd members on the
// same disk are measured for comparison.

import { join } from 'node:path'
import { freeAddresses } from '../lab/support/fleet/processes.ts'
import { diskNote, measureDisk } from './lib/disk.ts'
import { etcdCells, startEtcd, VALUE_BYTES } from './lib/etcd.ts'
import { COMPILE_SECONDS, startLoad } from './lib/load.ts'
import { cells, progress, type Report, report, table } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import type { Rate } from './lib/samples.ts'
import type * as raftLoad from './raft-load.ts'

const CALLERS = [1, 16, 64, 256]
const NODES = [1, 2, 3]

/** One line: callers at the leader's process, at a follower's, and of etcd's leader, measured one right after the other. */
interface Line {
  readonly leader: Rate
  readonly follower: Rate
  readonly etcd: Rate | undefined
}

/** How many commands a second a replicated log of three processes applies, and how long one takes; etcd beside it. */
export async function benchRaft(run: Run): Promise<Report> {
  progress('raft: starting three nodes and, if it is there, etcd')
  const etcd = await startEtcd(run, NODES.length)
  const members = Object.fromEntries((await freeAddresses(NODES.length)).map((address, at) => [at + 1, address]))
  const start = (node: number) =>
    startLoad<typeof raftLoad>(run, 'raft-load.ts', { node, members, data: join(run.directory, `node-${node}`) })
  const nodes = await Promise.all(NODES.map(start))
  const leading = await nodes[0]!.leader()
  const [first, second] = [nodes[leading - 1]!, nodes[leading % NODES.length]!]
  for (const node of [first, second]) await node.run(64, COMPILE_SECONDS, VALUE_BYTES)
  const disk = await measureDisk(run.directory, run.seconds / 2)
  const lines: Line[] = []
  for (const callers of CALLERS) {
    progress(`raft: ${callers} callers`)
    lines.push({
      leader: await first.run(callers, run.seconds, VALUE_BYTES),
      follower: await second.run(callers, run.seconds, VALUE_BYTES),
      etcd: await etcd.run(callers, run.seconds),
    })
  }

  const rates = ['on the leader,', 'on a follower,', 'etcd,'].flatMap((where) => [`${where} per second`, 'p50', 'p99'])
  const rows = lines.map(({ leader, follower, etcd }) => [
    String(leader.callers),
    ...cells(leader),
    ...cells(follower),
    ...etcdCells(leader, etcd),
  ])
  const { skipped } = etcd
  return report(
    { valueBytes: VALUE_BYTES, disk, lines, etcdSkipped: skipped },
    table(['callers', ...rates, 'leader vs. etcd'], rows),
    [diskNote(disk), ...(skipped === undefined ? [] : [`etcd: ${skipped}.`])],
  )
}
