// The leader is killed while 64 callers make transfers between two PostgreSQL servers. The table shows how long the branches that were prepared
// at that moment keep their locks.

import { setTimeout as pause } from 'node:timers/promises'
import type postgresJs from 'postgres'
import type { Coordinators } from '../src/demo/local-fleet/index.ts'
import { openAccounts } from './lib/accounts.ts'
import { type Load, startLoad } from './lib/load.ts'
import { ms, progress, type Report, report, table } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { connect, resolving, startFleet, startTwoPostgres } from './lib/servers.ts'
import { type Spread, spread } from './lib/statistics.ts'
import type * as transferLoad from './transfer-load.ts'

const CALLERS = 64
/** The leader dies when at least so many branches are prepared in each database. */
const PREPARED_MIN = 8
/** Load before each kill, so that the leader dies in the midst of work. */
const BEFORE_MS = 500
/** Load goes on for so long after it: branches compete with new work for the new leader. */
const AFTER_MS = 1_500
const POLL_MS = 5
/** A branch that is still there then is a fault. */
const LOST_MS = 30_000

type Sql = postgresJs.Sql

/** How long branches that are prepared when the leader gets kill -9 keep their locks: from the signal until the database has them no more. */
export async function benchInDoubt(run: Run): Promise<Report> {
  progress('in-doubt: starting two PostgreSQL servers and three coordinators')
  const urls = (await startTwoPostgres(run, CALLERS)).map((server) => server.url())
  await Promise.all(urls.map((url) => openAccounts(url, CALLERS)))
  const fleet = await startFleet(run, resolving(urls))
  const options = { coordinators: fleet.addresses, urls, sessions: CALLERS, directory: run.directory }
  const load = await startLoad<typeof transferLoad>(run, 'transfer-load.ts', { ...options, driver: 'pg' })
  const watching = urls.map((url) => connect(run, url))
  const rounds: (readonly number[])[] = []
  for (let kill = 1; kill <= run.kills; kill++) {
    rounds.push(await killOnce(fleet, load, watching))
    if (kill % 10 === 0) progress(`in-doubt: ${kill} of ${run.kills}`)
  }
  await load.close()
  return reportOf(rounds)
}

/** Kills the leader amid transfers. @returns for each branch that was prepared before, how long it still was */
async function killOnce(
  fleet: Coordinators,
  load: Load<typeof transferLoad>,
  databases: readonly Sql[],
): Promise<readonly number[]> {
  await fleet.whole()
  const leader = fleet.processOf((await fleet.led()).node)
  const transfers = load.run('concordat', CALLERS, (BEFORE_MS + AFTER_MS) / 1000)
  await pause(BEFORE_MS)
  await Promise.all(databases.map(untilPrepared))
  const killedMs = Date.now()
  const gone = leader.kill()
  const times = await Promise.all(databases.map((sql) => settleTimes(sql, killedMs)))
  await Promise.all([gone, transfers])
  leader.start()
  return times.flat()
}

async function untilPrepared(sql: Sql): Promise<void> {
  for (let tries = 0; tries < 1_000; tries++) {
    const [row] = await sql<{ count: number }[]>`select count(*)::int from pg_prepared_xacts`
    if ((row?.count ?? 0) >= PREPARED_MIN) return
  }
}

/** Looks again and again until every branch that was prepared before `killedMs` is gone. */
async function settleTimes(sql: Sql, killedMs: number): Promise<readonly number[]> {
  const times: number[] = []
  let open: ReadonlySet<string> | undefined
  while (open === undefined || open.size > 0) {
    const rows = await sql<{ gid: string }[]>`
      select gid from pg_prepared_xacts where prepared <= to_timestamp(${killedMs / 1000}::float8)`
    const sinceMs = Date.now() - killedMs
    const left = new Set(rows.map(({ gid }) => gid))
    for (const gid of open ?? []) if (!left.has(gid)) times.push(sinceMs)
    if (sinceMs > LOST_MS) throw new Error(`${left.size} branches are still prepared ${sinceMs} ms after the kill`)
    open = left
    await pause(POLL_MS)
  }
  return times
}

function reportOf(rounds: readonly (readonly number[])[]): Report {
  const branches = spread(rounds.flat())
  const slowest = spread(rounds.map((times) => Math.max(0, ...times)))
  const cells = ({ count, p50Ms, p90Ms, p99Ms, maxMs }: Spread): readonly string[] => [
    String(count),
    ...[p50Ms, p90Ms, p99Ms, maxMs].map(ms),
  ]
  const head = ['time from the kill to resolution', 'count', 'p50', 'p90', 'p99', 'max']
  const rows = [
    ['all prepared branches', ...cells(branches)],
    ['slowest branch of each kill', ...cells(slowest)],
  ]
  return report({ branches, slowest, rounds }, table(head, rows))
}
