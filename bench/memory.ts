// Reports each coordinator's resident memory and disk usage after --transactions decisions. The log on disk consists of the entries after the
// latest snapshot, a tail of entries before it, and preallocated files.

import { setTimeout as pause } from 'node:timers/promises'
import { startLoadedFleet } from './decisions.ts'
import { RECORD_BYTES } from './decisions-load.ts'
import { count, progress, type Report, report, table } from './lib/report.ts'
import type { Run } from './lib/run.ts'

const CALLERS = 256
const MIB = 2 ** 20

/** What a coordinator holds in memory and on disk after a million transactions. */
export async function benchMemory(run: Run): Promise<Report> {
  progress(`memory: ${count(run.transactions)} transactions through three coordinators`)
  const { transactions } = run
  const { fleet, load } = await startLoadedFleet(run)
  const rate = await load.run(CALLERS, Infinity, transactions)
  // The followers apply the last entries, and the last ACKs become records.
  await pause(1_000)
  const leaderFirst = (await fleet.statuses()).toSorted((a, b) => Number(b.serving) - Number(a.serving))
  const nodes = leaderFirst.map((status) => ({
    node: status.node,
    role: status.role,
    committed: status.transactions.committed,
    finished: status.transactions.finished,
    residentMib: status.residentBytes / MIB,
    logMib: status.log.bytesOnDisk / MIB,
  }))
  const head = ['coordinator', 'committed', 'outcomes retained', 'resident memory', 'log on disk']
  const rows = nodes.map(({ node, role, committed, finished, residentMib, logMib }) => [
    `${node} (${role})`,
    count(committed),
    count(finished),
    `${count(residentMib)} MiB`,
    `${count(logMib)} MiB`,
  ])
  return report({ transactions, rate, nodes }, table(head, rows), [
    `${count(transactions)} transactions of ${RECORD_BYTES} bytes from ${CALLERS} callers, at an average of ${count(rate.perSecond)} per second.`,
  ])
}
