// Benchmarks of a list of deciding databases. A transfer is one UPDATE in each of two shards.
//
// `shard-costs`: a list takes turns with a single deciding database. Round trips are counted as in round-trips.ts. The statements are those of
// transfers between random PostgreSQL shards: the fewest that one needed, and the mean including claims and recovery. Both updates are sent at
// once, and with a list the first one's shard decides.
//
// In the others, replicas make random transfers between two PostgreSQL and two MariaDB shards. Afterwards an audit checks that money is
// conserved, that each transfer is in both shards or in neither, and that no result of `transaction()` or `outcome()` contradicts the data.
//
// - `shard-outage`: 200 transfers arrive per second, with default timeouts and pool sizes, and one server is killed while it decides. The table
//   shows the transfers between the other three.
// - `shard-kills`: three replicas and the servers are killed and restarted, half of them in the middle of a commit, while cleanups run.
// - `shard-upgrade`: the same with two replicas of the previous release, which have `decideIn: a`, beside two with a list. As a control, the
//   audit must fail for a weakened build whose branches do not name their deciding database.
// - `shard-deadlocks`: two replicas each lock an account and then update the other's. The time runs until both transactions have ended.

import { RELEASE_NEEDS } from '../scripts/lib/releases.ts'
import { count, interval, ms, progress, type Report, report, table } from './lib/report.ts'
import { inRun, type Run } from './lib/run.ts'
import { spread } from './lib/statistics.ts'
import { auditNotes, countsText } from './shards/audit-notes.ts'
import { compareWithSingle, statementsPerTransfer } from './shards/cost-scenarios.ts'
import { Deployment, tally } from './shards/deployment.ts'
import { deadlocks, killAtRandom, outage } from './shards/failure-scenarios.ts'
import { type Kind, PRODUCTS } from './shards/server.ts'
import { killBothReleases, leaveToPreviousRelease, weakenedBuild } from './shards/upgrade-scenarios.ts'

const MIXED: readonly Kind[] = ['postgres', 'postgres', 'mariadb', 'mariadb']
const ARRIVALS = { perSecond: 25, runningMax: 4 }
const KEEP_MS = 3_000
/** By default an outage lasts longer than the default `timeoutMs`. */
const DOWN_TIMES = 7
const COUNTED_PER_SECOND = 200
const DEADLOCKS_PER_SECOND = 2

/** Each run tries other cases. */
function startMixed(run: Run): Promise<Deployment> {
  return Deployment.start(run, MIXED, { seed: Date.now() })
}

function productsOf(deployment: Deployment, names: readonly string[]): string {
  return names.map((name) => PRODUCTS[deployment.serverOf(name).kind]).join(', ')
}

/** The transfers between three shards while the fourth is down. */
export async function benchShardOutage(run: Run): Promise<Report> {
  const deployment = await startMixed(run)
  const size = { perSecond: 100, upMs: run.seconds * 1_000, downMs: run.seconds * 1_000 * DOWN_TIMES }
  const titles = { before: 'before', during: 'down', blocked: 'down, needs a row in doubt', after: 'after' }
  const [found, rows, notes] = [[] as Awaited<ReturnType<typeof outage>>[], [] as string[][], [] as string[]]
  for (const victim of ['a', 'd']) {
    const product = productsOf(deployment, [victim])
    const own = await outage(deployment, { ...size, victim })
    for (const [phase, { perSecond, p50Ms, p99Ms, maxMs, failures }] of Object.entries(own.phases)) {
      const title = `${product}: ${titles[phase as keyof typeof titles]}`
      rows.push([title, perSecond.toFixed(1), ...[p50Ms, p99Ms, maxMs].map(ms), countsText(failures)])
    }
    notes.push(
      `${product}: ${own.inDoubt} in doubt on the other servers, ended ${ms(own.recoveryMs)} after the restart.`,
    )
    found.push(own)
  }
  const head = ['the fourth server', 'commits per second', 'p50', 'p99', 'max', 'failures']
  return report({ found }, table(head, rows), [...notes, auditNotes(found.at(-1)!.audit)[0]!])
}

function killsBlocks({ kills, killedInCommit, deletedRows, audit }: Awaited<ReturnType<typeof killAtRandom>>) {
  const head = ['replicas killed', 'servers killed', 'commits interrupted', 'rows cleaned up']
  const cells = [kills.replicas ?? 0, kills.servers ?? 0, killedInCommit, deletedRows].map(count)
  return [table(head, [cells]), auditNotes(audit)] as const
}

export async function benchShardKills(run: Run): Promise<Report> {
  const replicas = Array.from({ length: 3 }, () => ({ keepMs: KEEP_MS }))
  const found = await killAtRandom(await startMixed(run), { kills: run.kills, replicas, arrivals: ARRIVALS })
  return report(found, ...killsBlocks(found))
}

export async function benchShardUpgrade(run: Run): Promise<Report> {
  const release = RELEASE_NEEDS['previous-release']!
  if (!release.isMet()) await release.install?.()
  progress('shard-upgrade: a build with a bug, which the audit must find')
  const control = await inRun(run, async (part) =>
    leaveToPreviousRelease(await Deployment.start(part, MIXED.slice(0, 2)), KEEP_MS, weakenedBuild(part)),
  )
  const split = control.violations.split.length
  if (split === 0) throw new Error('the audit has missed the bug of the weakened build')
  const deployment = await startMixed(run)
  await leaveToPreviousRelease(deployment, KEEP_MS)
  const found = await killBothReleases(deployment, run.kills, KEEP_MS, ARRIVALS)
  const [cells, notes] = killsBlocks(found)
  return report({ ...found, split }, cells, [...notes, `Transfers that the weakened build split, of two: ${split}.`])
}

export async function benchShardCosts(run: Run): Promise<Report> {
  const deployment = await Deployment.start(run, MIXED.slice(0, 3))
  const [pairs, rows] = [[] as object[], [] as string[][]]
  for (const names of [
    ['a', 'b'],
    ['a', 'c'],
    ['c', 'a'],
  ] as const) {
    const [from, to] = [deployment.serverOf(names[0]), deployment.serverOf(names[1])]
    const { rates, roundTrips } = await compareWithSingle(deployment, from, to, run.seconds)
    const products = productsOf(deployment, names)
    rows.push([products, 'round trips', roundTrips.single.toFixed(1), roundTrips.list.toFixed(1), ''])
    for (const { callers, single, list, ratio } of rates)
      rows.push(['', `per second, concurrency ${callers}`, count(single), count(list), interval(ratio)])
    pairs.push({ products, rates, roundTrips })
  }

  progress('shard-costs: counting statements on eight servers')
  const eight = await Deployment.start(run, Array<Kind>(8).fill('postgres'))
  const transfers = Math.ceil(run.seconds * COUNTED_PER_SECOND)
  const statements = {
    '2, `decideIn: a`': await statementsPerTransfer(eight, 2, transfers, 'a'),
    '2, all decide': await statementsPerTransfer(eight, 2, transfers),
    '8, all decide': await statementsPerTransfer(eight, 8, transfers),
  }
  const counts = Object.entries(statements).map(([title, { fewest, mean }]) => [
    title,
    ...[fewest.participants, fewest.others].map(count),
    mean.toFixed(2),
  ])
  return report(
    { pairs, statements },
    table(['a, b', 'transfers', '`decideIn: a`', '`decideIn: [a, b]`', 'ratio'], rows),
    table(['shards', 'statements: its two servers', 'other servers', 'total with recovery'], counts),
  )
}

export async function benchShardDeadlocks(run: Run): Promise<Report> {
  const deployment = await startMixed(run)
  const rounds = Math.ceil(run.seconds * DEADLOCKS_PER_SECOND)
  const { pairs, audit } = await deadlocks(
    deployment,
    [
      ['a', 'b'],
      ['a', 'c'],
      ['c', 'd'],
    ],
    rounds,
  )
  const rows = pairs.map(({ pair, rounds }) => {
    const { p50Ms, maxMs } = spread(rounds.map((round) => round.ms))
    const single = rounds.filter(({ errors }) => errors.length === 1).length
    const errors = countsText(tally(rounds.flatMap((round) => round.errors)))
    return [productsOf(deployment, pair), count(rounds.length), count(single), ms(p50Ms), ms(maxMs), errors]
  })
  const head = ['shards', 'deadlocks', 'with one victim', 'median', 'max', 'errors']
  return report({ pairs }, table(head, rows), auditNotes(audit).slice(0, 1))
}
