import { ACCOUNTS_PER_CALLER, openAccounts } from './lib/accounts.ts'
import { startLoad } from './lib/load.ts'
import { count, ms, progress, type Report, report, table, times } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { inTurns, rateOf } from './lib/samples.ts'
import { connect, startTwoPostgres } from './lib/servers.ts'
import type * as serializableLoad from './serializable-load.ts'

const LEVELS = ['globally serializable', 'serializable'] as const
const CALLERS = 8
const ACCOUNTS = 10_000
/**
 * An update that does not fit into its page also writes to the index, where it conflicts with every reader of that index page. A page has at
 * most 291 line pointers, and an updated row needs two, so these narrow rows don't fit at a fillfactor of 80.
 */
const CASES = [
  { contention: 'low', accounts: ACCOUNTS, fillfactor: 100 },
  { contention: 'high', accounts: 20, fillfactor: 70 },
  { contention: 'low', accounts: ACCOUNTS, fillfactor: 70 },
]
const SLICES = 10
const REPORTS = 100
const TRANSFERS_PER_SECOND = 200

/** What the level `globally serializable` costs against `serializable`, and whether a report over both databases gets through. */
export async function benchSerializable(run: Run): Promise<Report> {
  const urls = (await startTwoPostgres(run, CALLERS)).map((server) => server.url())
  for (const url of urls) await openAccounts(url, ACCOUNTS / ACCOUNTS_PER_CALLER)
  const load = await startLoad<typeof serializableLoad>(run, 'serializable-load.ts', { urls, callers: CALLERS })
  for (const level of LEVELS) await load.run(level, ACCOUNTS, run.seconds)
  const lines = []
  for (const { contention, accounts, fillfactor } of CASES) {
    progress(`serializable: ${contention} contention, fillfactor ${fillfactor}`)
    for (const sql of urls.map((url) => connect(run, url))) {
      await sql.unsafe(`alter table accounts set (fillfactor = ${fillfactor})`)
      await sql`vacuum full analyze accounts`
    }
    const aborts = { 'globally serializable': 0, serializable: 0 }
    const [ours, plain] = await inTurns(LEVELS, SLICES, async (level) => {
      const stretch = await load.run(level, accounts, run.seconds / SLICES)
      aborts[level] += stretch.aborts
      return stretch
    })
    lines.push({
      contention,
      accounts,
      fillfactor,
      aborts,
      ours: rateOf(CALLERS, ...ours),
      plain: rateOf(CALLERS, ...plain),
    })
  }
  progress(`serializable: ${REPORTS} reports`)
  const { latenciesMs, ...reports } = await load.report(ACCOUNTS, REPORTS, TRANSFERS_PER_SECOND)
  await load.close()
  const longestMs = Math.max(...latenciesMs)
  const head = [
    'contention',
    'accounts',
    '`fillfactor`',
    'per second',
    'aborts',
    '`serializable` per second',
    'aborts',
    'ratio',
  ]
  const rows = lines.map(({ contention, accounts, fillfactor, aborts, ours, plain }) => [
    contention,
    ...[accounts, fillfactor, ours.perSecond, aborts[LEVELS[0]], plain.perSecond, aborts[LEVELS[1]]].map(count),
    times(ours.perSecond / plain.perSecond),
  ])
  return report({ lines, reports: { ...reports, longestMs } }, table(head, rows), [
    `${REPORTS} sums of both tables under ${count(reports.transfersPerSecond)} transfers a second: ${reports.wrong} were wrong or failed, the longest took ${ms(longestMs)}, and ${reports.failedTransfers} transfers failed.`,
  ])
}
