import { ACCOUNTS_PER_CALLER, openAccounts } from './lib/accounts.ts'
import { startLoad } from './lib/load.ts'
import { count, ms, progress, type Report, report, table, times } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { inTurns, rateOf } from './lib/samples.ts'
import { connect, startTwoPostgres } from './lib/servers.ts'
import type * as serializableLoad from './serializable-load.ts'

const LEVELS = ['globally serializable', 'serializable'] as const
const CALLERS = 8
/** The accounts of each database, and the few of them that are used for high contention. */
const ACCOUNTS = { low: 10_000, high: 20 }
const SLICES = 10
const REPORTS = 100
const TRANSFERS_PER_SECOND = 200

/** What the level `globally serializable` costs against `serializable`, and whether a report over both databases gets through. */
export async function benchSerializable(run: Run): Promise<Report> {
  const urls = (await startTwoPostgres(run, CALLERS)).map((server) => server.url())
  for (const url of urls) {
    await openAccounts(url, ACCOUNTS.low / ACCOUNTS_PER_CALLER)
    // In a full page an update also writes to the index, where it conflicts with every reader of that index page.
    await connect(run, url)`alter table accounts set (fillfactor = 80)`
    await connect(run, url)`vacuum full analyze accounts`
  }
  const load = await startLoad<typeof serializableLoad>(run, 'serializable-load.ts', { urls, callers: CALLERS })
  for (const level of LEVELS) await load.run(level, ACCOUNTS.low, run.seconds)
  const lines = []
  for (const [contention, accounts] of Object.entries(ACCOUNTS)) {
    progress(`serializable: ${contention} contention`)
    const aborts = { 'globally serializable': 0, serializable: 0 }
    const [ours, plain] = await inTurns(LEVELS, SLICES, async (level) => {
      const stretch = await load.run(level, accounts, run.seconds / SLICES)
      aborts[level] += stretch.aborts
      return stretch
    })
    lines.push({ contention, accounts, aborts, ours: rateOf(CALLERS, ...ours), plain: rateOf(CALLERS, ...plain) })
  }
  progress(`serializable: ${REPORTS} reports`)
  const { latenciesMs, ...reports } = await load.report(ACCOUNTS.low, REPORTS, TRANSFERS_PER_SECOND)
  await load.close()
  const longestMs = Math.max(...latenciesMs)
  const head = ['contention', 'accounts', 'per second', 'aborts', '`serializable` per second', 'aborts', 'ratio']
  const rows = lines.map(({ contention, accounts, aborts, ours, plain }) => [
    contention,
    ...[accounts, ours.perSecond, aborts[LEVELS[0]], plain.perSecond, aborts[LEVELS[1]]].map(count),
    times(ours.perSecond / plain.perSecond),
  ])
  return report({ lines, reports: { ...reports, longestMs } }, table(head, rows), [
    `${REPORTS} sums of both tables under ${count(reports.transfersPerSecond)} transfers a second: ${reports.wrong} were wrong or failed, the longest took ${ms(longestMs)}, and ${reports.failedTransfers} transfers failed.`,
  ])
}
