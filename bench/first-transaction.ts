import { join } from 'node:path'
// A new process that has already imported `pg` imports Concordat and makes one transfer between two PostgreSQL servers, one of which is the
// deciding database. The time includes opening the connections, without TLS or passwords.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { openAccounts } from './lib/accounts.ts'
import { ms, progress, type Report, report, table } from './lib/report.ts'
import { profileFlags, type Run } from './lib/run.ts'
import { startPostgres } from './lib/servers.ts'
import { median } from './lib/statistics.ts'

const PROGRAM = join(import.meta.dirname, 'first-transaction-process.mjs')
const PROCESSES = 21

/** What one process measured. */
interface Start {
  readonly importMs: number
  readonly transactionMs: number
  readonly totalMs: number
}

/** The time from the import to the end of the first transaction in a new process, with a deciding database. */
export async function benchFirstTransaction(run: Run): Promise<Report> {
  progress(`first-transaction: two PostgreSQL servers, and ${PROCESSES} processes one after the other`)
  const servers = await Promise.all([startPostgres(run, { max_prepared_transactions: '0' }), startPostgres(run, {})])
  const urls = servers.map((server) => server.url())
  await Promise.all(urls.map((url) => openAccounts(url, 1)))
  const start = async (): Promise<Start> => {
    const { stdout } = await promisify(execFile)(process.execPath, [...profileFlags(run), PROGRAM, ...urls])
    return JSON.parse(stdout) as Start
  }
  const creating = await start()
  const starts: Start[] = []
  while (starts.length < PROCESSES) starts.push(await start())
  const middle = (part: keyof Start): number => median(starts.map((each) => each[part])).value
  const row = (title: string, part: keyof Start): readonly string[] => [
    title,
    ms(middle(part)),
    ms(Math.max(...starts.map((each) => each[part]))),
  ]
  const rows = [
    row('import `concordat` and `concordat/postgres`', 'importMs'),
    row('connect, claim and commit', 'transactionMs'),
    row('total', 'totalMs'),
  ]
  return report({ creating, starts }, table([`${PROCESSES} new processes`, 'median', 'max'], rows), [
    `The first process, which also created the decision tables, took ${ms(creating.totalMs)}.`,
  ])
}
