// Compares Concordat with Narayana and Atomikos, and with three hand-written baselines. It needs Java 25 and Maven. Each contender has its own
// application in bench/peers, and its own database with 32 connections on each of two servers. All make the same transfer: one UPDATE in the
// first database, then one in the second, then the commit. The names for --only are:
//
// - plain: a plain COMMIT in both databases at the same time. This is not atomic, and shows the upper limit.
// - byHandRow: the second database prepares while the first inserts a decision row. Then the first commits, and then the second.
// - byHand: both databases prepare, the decision is written to a local file, and both commit. Like byHandRow, it has no recovery.
// - deciding, embedded, fleet: Concordat in its three modes.
// - narayana, atomikos: XA with default settings, except that Narayana uses the Artemis journal instead of one file per transaction.
//
// The contenders take turns on the same servers, in at least 15 slices of at most 0.4 seconds. Each figure is the median of its slices, and each
// ratio the median of the ratios within one round. The intervals cover the variation within a run, and not that between runs. The CPU time of
// the databases includes the recovery queries of the contenders that are waiting for their turn.
//
// With MariaDB, the drivers are mysql2 and Connector/J, and both insert the parameter on the client side. --node adds rows in which Concordat's
// applications run on a second Node.js. They have their own databases and their own fleet, whose coordinators run on the first Node.js.

import { withCpu } from './lib/cpu.ts'
import { callersText, progress, type Report } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { inTurns, slicesIn, warmUp } from './lib/samples.ts'
import { pidsOf } from './lib/servers.ts'
import { median } from './lib/statistics.ts'
import {
  CALLERS_MAX,
  type Contender,
  chooseEntries,
  NAMES,
  PEERS,
  type SecondDatabase,
  startContenders,
} from './peers/contenders.ts'
import { reportPeers, type Speed } from './peers/report.ts'

/** The most first: code that a virtual machine compiles under load also serves the single caller. */
const CALLERS = [CALLERS_MAX, 8, 1]
/** Java's optimizing compiler starts later than V8's, so the Java applications warm up with this multiple of the transfers. */
const JAVA_WARM_UP_FACTOR = 2
/**
 * The callers of each round. The contenders also warm up in turns, so that none has been idle for long when the measurement begins. Code
 * that runs once for each batch, such as a write to a log, runs too rarely with many callers to be compiled.
 */
const WARM_UP_ROUNDS = [CALLERS_MAX, 8, 8, 8, CALLERS_MAX]

/** The speed of Concordat, of other transaction managers and of hand-written transfers, from PostgreSQL to a second database. */
export async function benchPeers(run: Run, second: SecondDatabase): Promise<Report> {
  const { servers, contenders } = await startContenders(run, second, chooseEntries(run, NAMES))
  for (const [round, callers] of WARM_UP_ROUNDS.entries()) {
    progress(`peers: warming up, round ${round + 1} of ${WARM_UP_ROUNDS.length}`)
    for (const { name, application } of contenders) {
      const transfers = (run.warmUp / WARM_UP_ROUNDS.length) * (PEERS.includes(name) ? JAVA_WARM_UP_FACTOR : 1)
      await warmUp(transfers, async (seconds) => (await application.run(callers, seconds)).count)
    }
  }
  const speeds: Speed[] = []
  for (const callers of CALLERS) speeds.push(...(await measure(contenders, pidsOf(servers), callers, run.seconds)))
  return reportPeers(speeds)
}

async function measure(
  contenders: readonly Contender[],
  databases: readonly number[],
  callers: number,
  seconds: number,
): Promise<readonly Speed[]> {
  progress(`peers: ${callersText(callers)}`)
  const sliceCount = slicesIn(seconds)
  const measured = await inTurns(contenders, sliceCount, ({ application, fleet }) => {
    const groups = { application: [application.pid], databases, coordinators: pidsOf(fleet?.processes ?? []) }
    return withCpu(groups, () => application.run(callers, seconds / sliceCount))
  })
  return measured.map((slices, at) => {
    const { name, title } = contenders[at]!
    const cpuOf = (part: keyof Speed['cpuMs']): number =>
      median(slices.map(({ cpuMs, count }) => cpuMs[part] / count)).value
    const rates = slices.map(({ count, elapsedMs }) => (count / elapsedMs) * 1000)
    return {
      name,
      title,
      callers,
      perSecond: median(rates).value,
      rates,
      cpuMs: { application: cpuOf('application'), databases: cpuOf('databases'), coordinators: cpuOf('coordinators') },
    }
  })
}
