import { setTimeout as pause } from 'node:timers/promises'
import { txidTimeMs } from '../src/base/index.ts'
import { resourceFromUrl } from '../src/databases/from-url.ts'
import type { PreparedBranch } from '../src/databases/sql/index.ts'
import { openAccountsIn } from './lib/accounts.ts'
import { startLoad } from './lib/load.ts'
import { ms, progress, type Report, report, table } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { startMariadb, startPostgres } from './lib/servers.ts'
import { type Spread, spread } from './lib/statistics.ts'
import type * as recoveryLoad from './recovery-load.ts'

const SURVIVORS = {
  busy: 'is busy',
  transaction: 'waits in a transaction',
  query: 'waits in a plain query',
} as const

type Survivor = keyof typeof SURVIVORS

/** The kill comes after one to two of these, so that it falls anywhere between two scans of the survivor. */
const LOAD_MS = 400
const POLL_MS = 10
/** A branch that is still there then is a fault. */
const LOST_MS = 60_000

interface Case extends Spread {
  readonly preparing: string
  readonly survivor: Survivor
  /** The survivor's own transactions, and those of them that another replica aborted. */
  readonly committed: number
  readonly presumedAborted: number
}

/** With a deciding database: how long the prepared branches of a replica that gets kill -9 keep their locks. */
export async function benchRecovery(run: Run): Promise<Report> {
  const max_connections = String(4 * run.callers + 20)
  const settings = { max_connections, max_prepared_transactions: max_connections }
  const deciding = await startPostgres(run, settings)
  const servers = { PostgreSQL: await startPostgres(run, settings), MariaDB: await startMariadb(run, {}) }
  const cases: Case[] = []
  for (const [preparing, server] of Object.entries(servers)) {
    const name = preparing.toLowerCase()
    await Promise.all([deciding, server].map((each) => openAccountsIn(each, name, 2 * run.callers)))
    const options = { decidingUrl: deciding.url(name), preparingUrl: server.url(name), callers: run.callers }
    const start = (replica: 0 | 1) => startLoad<typeof recoveryLoad>(run, 'recovery-load.ts', { ...options, replica })
    const { inDoubt } = await resourceFromUrl(options.preparingUrl, { name })
    run.defer(() => inDoubt.close())
    for (const survivor of Object.keys(SURVIVORS) as Survivor[]) {
      progress(`recovery: ${preparing} prepares, and the survivor ${SURVIVORS[survivor]}`)
      const replica = await start(1)
      if (survivor === 'busy') await replica.begin()
      const heldMs: number[] = []
      const wait = survivor === 'busy' ? undefined : () => replica.wait(survivor === 'transaction')
      while (heldMs.length < run.kills) {
        const victim = await start(0)
        await victim.begin()
        heldMs.push(...(await killOnce(victim.pid, () => inDoubt.list(), wait)))
      }
      cases.push({ preparing, survivor, ...spread(heldMs), ...(await replica.finish()) })
      await replica.stop()
    }
  }
  return reportOf(cases)
}

/**
 * @param wait what the survivor does after the kill
 * @returns the time from the kill until the last branch has ended; nothing if the victim left none
 */
export async function killOnce(
  pid: number,
  list: () => Promise<readonly PreparedBranch[]>,
  wait?: () => Promise<void>,
): Promise<readonly number[]> {
  await pause(LOAD_MS * (1 + Math.random()))
  const killedMs = Date.now()
  process.kill(pid, 'SIGKILL')
  const waiting = wait?.()
  // By then the statements that were on their way have arrived, and the survivor's earlier transactions have ended.
  await pause(LOAD_MS)
  const left = async () => (await list()).filter(({ txid }) => txidTimeMs(txid) <= killedMs)
  const hasLeftBranches = (await left()).length > 0
  while ((await left()).length > 0) {
    if (Date.now() - killedMs > LOST_MS) throw new Error(`branches are still prepared ${LOST_MS} ms after the kill`)
    await pause(POLL_MS)
  }
  const heldMs = Date.now() - killedMs
  await waiting
  return hasLeftBranches ? [heldMs] : []
}

function reportOf(cases: readonly Case[]): Report {
  const rows = cases.map(({ preparing, survivor, count, p50Ms, p99Ms, maxMs }) => [
    preparing,
    SURVIVORS[survivor],
    String(count),
    ...[p50Ms, p99Ms, maxMs].map(ms),
  ])
  const total = (key: 'committed' | 'presumedAborted') => cases.reduce((sum, each) => sum + each[key], 0)
  const aborts = `The busy survivors committed ${total('committed')} transactions, and recovery aborted ${total('presumedAborted')} of theirs.`
  const head = ['prepared in', 'the survivor', 'kills', 'median', 'p99', 'max']
  return { ...report({ cases }, table(head, rows), aborts), summary: `${summaryTable(cases)}\n\n${aborts}` }
}

function summaryTable(cases: readonly Case[]): string {
  const products = [...new Set(cases.map(({ preparing }) => `prepared in ${preparing}`))]
  const rows = Object.entries(SURVIVORS).map(([survivor, title]) => [
    title,
    ...cases.filter((each) => each.survivor === survivor).map(({ p50Ms, maxMs }) => `${ms(p50Ms)} (max ${ms(maxMs)})`),
  ])
  return table(['the survivor', ...products], rows)
}
