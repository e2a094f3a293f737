// Measures the transfer rates of several builds, in interleaved rounds on the same servers.
import { mkdtempSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { previousReleaseFolder, RELEASE_NEEDS } from '../../scripts/lib/releases.ts'
import type * as buildsLoad from '../builds-load.ts'
import type { Mode } from '../builds-load.ts'
import { openAccountsIn } from './accounts.ts'
import { root } from './built.ts'
import { type Load, startLoad } from './load.ts'
import { progress } from './report.ts'
import { inRun, LONG_WAIT_FLAGS, type Run } from './run.ts'
import { inTurns, warmUp } from './samples.ts'
import { resolving, startFleet, startMariadb, startMysql, startPostgres } from './servers.ts'
import { type Median, median, medianRatio, sum } from './statistics.ts'

const WARM_UP_CALLERS = 8
const ROUND_SECONDS = 0.25
const ROUNDS_MIN = 6

export interface Comparison {
  /** Each is PATH[,node=PROGRAM][,VARIABLE=VALUE …]. */
  readonly builds: readonly string[]
  readonly modes: readonly Mode[]
  /** The numbers of callers. */
  readonly levels: readonly number[]
  /** The measuring time of one build in one mode. */
  readonly seconds: number
  readonly processes: number
  readonly warmUpCount: number
  /** The server that transfers credit. */
  readonly credited: 'postgres' | 'mariadb' | 'mysql'
}

export interface BuildResult {
  readonly mode: Mode
  readonly callers: number
  /** An index into `builds`. */
  readonly build: number
  readonly perSecond: number
  /** Relative to the first build. */
  readonly ratio: Median
}

export async function compareBuilds(run: Run, comparison: Comparison): Promise<BuildResult[]> {
  const { builds, modes, processes, credited } = comparison
  const callersMax = callersMaxOf(comparison)
  const settings = { max_connections: String((callersMax + 1) * builds.length * processes + 50) }
  const postgres = () => startPostgres(run, { ...settings, max_prepared_transactions: String(4 * callersMax) })
  const start = { postgres, mariadb: startMariadb, mysql: startMysql }[credited]
  const servers = await Promise.all([postgres(), start(run, settings)])
  await Promise.all(servers.map((server) => openAccountsIn(server, 'bank', callersMax)))
  const urls = servers.map((server) => server.url('bank'))
  const results: BuildResult[] = []
  for (const mode of modes) results.push(...(await inRun(run, (part) => compareIn(part, comparison, mode, urls))))
  return results
}

async function compareIn(
  run: Run,
  comparison: Comparison,
  mode: Mode,
  urls: readonly string[],
): Promise<BuildResult[]> {
  const { builds, levels, processes, warmUpCount } = comparison
  const callersMax = callersMaxOf(comparison)
  // With a deciding database, recovery keeps one session free.
  const sessions = callersMax + 1
  const coordinators = mode === 'fleet' ? (await startFleet(run, resolving(urls))).addresses : []
  const loads: Load<typeof buildsLoad>[] = []
  for (const build of Array.from({ length: processes }, () => builds).flat()) {
    const [name = '', ...settings] = build.split(',')
    const { node: execPath, ...variables } = Object.fromEntries(settings.map((each) => each.split(/=(.*)/s)))
    const dataDir = mkdtempSync(join(run.directory, 'embedded-'))
    const options = { path: pathOf(name), mode, urls, sessions, coordinators, dataDir }
    const program = { execPath, env: { ...process.env, ...variables } }
    loads.push(await startLoad<typeof buildsLoad>(run, 'builds-load.ts', options, LONG_WAIT_FLAGS, program))
  }
  progress(`${mode}: warming up ${loads.length} processes`)
  for (const load of loads)
    await warmUp(warmUpCount, async (seconds) => seconds * (await load.rate(callersMax, seconds)))
  const seconds = comparison.seconds / processes / levels.length
  const rounds = Math.max(ROUNDS_MIN, Math.round(seconds / ROUND_SECONDS))
  const results: BuildResult[] = []
  // The most callers go first, because their rounds warm the code up fastest.
  for (const callers of levels.toSorted((a, b) => b - a)) {
    progress(`${mode}: ${rounds} rounds at a concurrency of ${callers}`)
    const all = await inTurns(loads, rounds, (load) => load.rate(callers, seconds / rounds))
    const rates = builds.map((_, build) => meansOf(all.filter((_, index) => index % builds.length === build)))
    for (const [build, own] of rates.entries())
      results.push({ mode, callers, build, perSecond: median(own).value, ratio: medianRatio(own, rates[0]!) })
  }
  for (const load of loads) await load.close()
  return results
}

function callersMaxOf({ levels }: Comparison): number {
  return Math.max(WARM_UP_CALLERS, ...levels)
}

function pathOf(name: string): string {
  if (name !== 'previous') return resolve(root, name)
  const release = RELEASE_NEEDS['previous-release']
  if (!release.isMet()) release.install()
  return previousReleaseFolder
}

/** @returns for each round, the mean rate of these processes */
function meansOf(rates: readonly (readonly number[])[]): number[] {
  return rates[0]!.map((_, round) => sum(rates.map((own) => own[round]!)) / rates.length)
}
