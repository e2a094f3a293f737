import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { previousReleaseFolder, RELEASE_NEEDS } from '../scripts/lib/releases.mjs'
import type * as buildsLoad from './builds-load.ts'
import type { Mode } from './builds-load.ts'
import { openAccountsIn } from './lib/accounts.ts'
import { root } from './lib/built.ts'
import { type Load, startLoad } from './lib/load.ts'
import { count, interval, progress, table } from './lib/report.ts'
import { inRun, LONG_WAIT_FLAGS, type Run } from './lib/run.ts'
import { inTurns, warmUp } from './lib/samples.ts'
import { resolving, startFleet, startMariadb, startPostgres } from './lib/servers.ts'
import { median, medianRatio, sum } from './lib/statistics.ts'

const HELP = `Compares the transfer rates of built clones, in interleaved rounds on the same servers.

  npm run bench:builds -- [BUILD …] [--modes deciding,embedded,fleet] [--callers 1,8,32] [--seconds 150]
                          [--processes 2] [--warm-up 30000] [--mariadb]

BUILD is PATH[,node=PROGRAM][,VARIABLE=VALUE …]. The path "previous" is the previous release. Default: previous and this clone.
Ratios are medians over the rounds, relative to the first build, with 95% intervals. Two processes of one build can differ by several
percent, so each build has --processes of them, and each makes --warm-up transactions first. --seconds is the total measuring time, so
filters narrow the intervals. The fleet runs this clone.
Transfers go from one PostgreSQL server to another, or with --mariadb to a MariaDB server.
The further mode "single" measures a transaction with one statement in one database.
The variable DRIVER=postgres selects postgres.js instead of pg.`

const MODES: readonly Mode[] = ['deciding', 'embedded', 'fleet']
const WARM_UP_CALLERS = 8
const ROUND_SECONDS = 0.25
const ROUNDS_MIN = 6

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    modes: { type: 'string', default: MODES.join() },
    callers: { type: 'string', default: '1,8,32' },
    seconds: { type: 'string', default: '150' },
    processes: { type: 'string', default: '2' },
    'warm-up': { type: 'string', default: '30000' },
    mariadb: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})
const modes = values.modes.split(',') as Mode[]
const levels = values.callers.split(',').map(Number)
const [processes, warmUpCount] = [Number(values.processes), Number(values['warm-up'])]
const areCounts = [...levels, Number(values.seconds), processes, warmUpCount].every(
  (each) => Number.isInteger(each) && each > 0,
)
if (values.help || !areCounts || !modes.every((mode) => mode === 'single' || MODES.includes(mode))) {
  console.error(HELP)
  process.exit(values.help ? 0 : 2)
}
const builds = positionals.length > 0 ? positionals : ['previous', '.']
const callersMax = Math.max(WARM_UP_CALLERS, ...levels)
/** With a deciding database, recovery keeps one session free. */
const sessions = callersMax + 1

async function pathOf(name: string): Promise<string> {
  if (name !== 'previous') return resolve(root, name)
  const release = RELEASE_NEEDS['previous-release']!
  if (!release.isMet()) await release.install?.()
  return previousReleaseFolder
}

/** @returns for each round, the mean rate of these processes */
function meansOf(rates: readonly (readonly number[])[]): number[] {
  return rates[0]!.map((_, round) => sum(rates.map((own) => own[round]!)) / rates.length)
}

/** @returns the table's rows for one mode */
async function compare(run: Run, mode: Mode, urls: readonly string[]): Promise<string[][]> {
  const coordinators = mode === 'fleet' ? (await startFleet(run, resolving(urls))).addresses : []
  const loads: Load<typeof buildsLoad>[] = []
  for (const build of Array.from({ length: processes }, () => builds).flat()) {
    const [name = '', ...settings] = build.split(',')
    const { node: execPath, ...variables } = Object.fromEntries(settings.map((each) => each.split(/=(.*)/s)))
    const dataDir = mkdtempSync(join(run.directory, 'embedded-'))
    const options = { path: await pathOf(name), mode, urls, sessions, coordinators, dataDir }
    const program = { execPath, env: { ...process.env, ...variables } }
    loads.push(await startLoad<typeof buildsLoad>(run, 'builds-load.ts', options, LONG_WAIT_FLAGS, program))
  }
  progress(`${mode}: warming up ${loads.length} processes`)
  for (const load of loads)
    await warmUp(warmUpCount, async (seconds) => seconds * (await load.rate(callersMax, seconds)))
  const seconds = run.seconds / levels.length
  const rounds = Math.max(ROUNDS_MIN, Math.round(seconds / ROUND_SECONDS))
  const rows: string[][] = []
  // The most callers go first, because their rounds warm the code up fastest.
  for (const callers of levels.toSorted((a, b) => b - a)) {
    progress(`${mode}: ${rounds} rounds at a concurrency of ${callers}`)
    const all = await inTurns(loads, rounds, (load) => load.rate(callers, seconds / rounds))
    const rates = builds.map((_, build) => meansOf(all.filter((_, index) => index % builds.length === build)))
    for (const [index, own] of rates.entries()) {
      const ratio = index === 0 ? '' : interval(medianRatio(own, rates[0]!))
      rows.push([mode, String(callers), builds[index]!, count(median(own).value), ratio])
    }
  }
  for (const load of loads) await load.close()
  return rows
}

const directory = mkdtempSync(join(tmpdir(), 'concordat-builds-'))
const seconds = Number(values.seconds) / modes.length / builds.length / processes
const unused = {
  transactions: 0,
  kills: 0,
  tenants: 0,
  replicas: 0,
  warmUp: 0,
  callers: 0,
  only: undefined,
  node: undefined,
  profile: undefined,
}
await inRun({ ...unused, directory, seconds }, async (run) => {
  run.defer(() => rmSync(directory, { recursive: true, force: true }))
  const settings = { max_connections: String(sessions * builds.length * processes + 50) }
  const postgres = () => startPostgres(run, { ...settings, max_prepared_transactions: String(4 * callersMax) })
  const servers = await Promise.all([postgres(), values.mariadb ? startMariadb(run, settings) : postgres()])
  await Promise.all(servers.map((server) => openAccountsIn(server, 'bank', callersMax)))
  const urls = servers.map((server) => server.url('bank'))
  const rows: string[][] = []
  for (const mode of modes) rows.push(...(await inRun(run, (part) => compare(part, mode, urls))))
  console.log(table(['mode', 'callers', 'build', 'per second', 'ratio'], rows))
})
