// A checkout updates a row in the caller's database, and then calls two services, which update a row each. The caller and each service are
// processes of their own, and each has a database server. All options of Concordat have their defaults.

import { join } from 'node:path'
import { meetNeeds } from '../scripts/lib/needs.ts'
import { PREVIOUS_RELEASE, previousReleaseFolder } from '../scripts/lib/releases.ts'
import { resourceFromUrl } from '../src/databases/from-url.ts'
import type { LocalServer } from '../src/demo/local-databases/index.ts'
import { until } from '../src/demo/local-fleet/index.ts'
import type { Build } from './checkout/build.ts'
import type * as callerLoad from './checkout/caller-load.ts'
import type * as serviceLoad from './checkout/service-load.ts'
import { BALANCE, openAccountsIn } from './lib/accounts.ts'
import { root } from './lib/built.ts'
import { withCpu } from './lib/cpu.ts'
import { type Load, startLoad } from './lib/load.ts'
import { callersTitle, ms, progress, type Report, rateWithRatio, report, table } from './lib/report.ts'
import { CannotRunError, LONG_WAIT_FLAGS, profileFlags, type Run } from './lib/run.ts'
import { inTurns, perSecondOf, slicesIn, warmUp } from './lib/samples.ts'
import { connect, pidsOf, startFleet, startMariadb, startPostgres } from './lib/servers.ts'
import { median, medianRatio, spread, sum } from './lib/statistics.ts'
import { killOnce } from './recovery.ts'

const CALLERS = [1, 8, 32]
const CALLERS_MAX = Math.max(...CALLERS)
/** Those of each replica in `checkout-locks`. */
const BUSY_CALLERS = 8
const NAMES = ['orders', 'stock', 'payments'] as const
const SECRET = 'the secret of this benchmark'
const SETTINGS = { max_connections: '300', max_prepared_transactions: '300' }
const SETTLED_MS = 30_000

const WAYS = {
  plain: 'plain calls, not atomic',
  deciding: 'deciding database',
  fleet: 'three coordinators',
  previous: `three coordinators, release ${PREVIOUS_RELEASE}`,
} as const

type Way = keyof typeof WAYS

interface Application {
  readonly way: Way
  readonly caller: Load<typeof callerLoad>
  readonly services: readonly Load<typeof serviceLoad>[]
  readonly pids: Readonly<Record<'caller' | 'services' | 'coordinators' | 'databases', readonly number[]>>
}

/** What one application did with one number of callers. The last two are for each checkout. */
interface Line {
  readonly way: Way
  readonly callers: number
  /** Checkouts per second in each round. */
  readonly rates: readonly number[]
  readonly requests: number
  readonly cpuMs: Readonly<Record<string, number>>
}

/** The throughput with a deciding database, against fleets and against the same calls without a transaction. */
export async function benchCheckout(run: Run): Promise<Report> {
  if (meetNeeds(['previous-release']).length > 0) throw new CannotRunError('the previous release could not be built')
  const servers = await Promise.all(NAMES.map(() => startPostgres(run, SETTINGS)))
  const applications: Application[] = []
  for (const way of Object.keys(WAYS) as Way[]) {
    progress(`checkout: starting and warming up "${WAYS[way]}"`)
    const application = await startApplication(run, way, servers)
    await warmUp(run.warmUp, async (seconds) => (await application.caller.run(CALLERS_MAX, seconds)).latencies.length)
    applications.push(application)
  }
  const lines: Line[] = []
  for (const callers of CALLERS) lines.push(...(await measure(applications, callers, run.seconds)))
  for (const { way } of applications) await checkMoney(run, way, servers)
  return reportOf(lines)
}

/** How long the services keep the locks of a caller that gets kill -9, while another replica of it is busy. */
export async function benchCheckoutLocks(run: Run): Promise<Report> {
  const servers = await Promise.all([startPostgres(run, SETTINGS), startMariadb(run, {}), startPostgres(run, SETTINGS)])
  await Promise.all(servers.map((server) => openAccountsIn(server, 'deciding', CALLERS_MAX)))
  const { startCaller } = await startServices(run, 'deciding', servers, { folder: root, secret: SECRET })
  const databases = await Promise.all(
    servers.slice(1).map((each) => resourceFromUrl(each.url('deciding'), { name: 'watched' })),
  )
  for (const { inDoubt } of databases) run.defer(() => inDoubt.close())
  const list = async () => (await Promise.all(databases.map(({ inDoubt }) => inDoubt.list()))).flat()
  const survivor = await startCaller()
  await survivor.begin(BUSY_CALLERS, 1)
  const heldMs: number[] = []
  while (heldMs.length < run.kills) {
    const victim = await startCaller()
    await victim.begin(BUSY_CALLERS, 0)
    heldMs.push(...(await killOnce(victim.pid, list)))
  }
  await survivor.check()
  const held = spread(heldMs)
  const row = ['caller of two services', String(held.count), ms(held.p50Ms), ms(held.maxMs)]
  return report(held, table(['locks held after `kill -9`', 'kills', 'median', 'max'], [row]))
}

async function startApplication(run: Run, way: Way, servers: readonly LocalServer[]): Promise<Application> {
  const folder = way === 'previous' ? previousReleaseFolder : root
  const resources = NAMES.map((name, at) => ({ name, kind: 'postgres', url: servers[at]!.url(way) }))
  await Promise.all(servers.map((server) => openAccountsIn(server, way, CALLERS_MAX)))
  const fleet =
    way === 'fleet' || way === 'previous'
      ? await startFleet(run, {
          directory: join(run.directory, way),
          config: { cluster: way, resources },
          program: [...LONG_WAIT_FLAGS, ...profileFlags(run), join(folder, 'bin/cli/main.js')],
        })
      : undefined
  const { services, startCaller } = await startServices(run, way, servers, {
    folder,
    isPlain: way === 'plain',
    ...(way !== 'previous' && { secret: SECRET }),
    ...(fleet && { fleet: { coordinators: fleet.addresses, cluster: way } }),
  })
  const caller = await startCaller()
  const coordinators = pidsOf(fleet?.processes ?? [])
  return {
    way,
    caller,
    services,
    pids: { caller: [caller.pid], services: pidsOf(services), coordinators, databases: pidsOf(servers) },
  }
}

/** @param servers those of the `NAMES`. Each has a database named after the way */
async function startServices(run: Run, way: Way, servers: readonly LocalServer[], build: Build) {
  const optionsOf = (at: number) => ({ build, database: servers[at]!.url(way), sessions: CALLERS_MAX + 2 })
  const names = NAMES.slice(1)
  const start = (name: string, at: number) =>
    startLoad<typeof serviceLoad>(run, 'checkout/service-load.ts', { ...optionsOf(at + 1), name }, LONG_WAIT_FLAGS)
  const services = await Promise.all(names.map(start))
  const urls = Object.fromEntries(await Promise.all(services.map(async (each, at) => [names[at], await each.url()])))
  const startCaller = () =>
    startLoad<typeof callerLoad>(run, 'checkout/caller-load.ts', { ...optionsOf(0), services: urls }, LONG_WAIT_FLAGS)
  return { services, startCaller }
}

async function measure(applications: readonly Application[], callers: number, seconds: number): Promise<Line[]> {
  progress(`checkout: ${callersTitle(callers)}`)
  const rounds = slicesIn(seconds)
  const countRequests = () =>
    Promise.all(
      applications.map(async ({ services }) => sum(await Promise.all(services.map((each) => each.requests())))),
    )
  const before = await countRequests()
  const all = await inTurns(applications, rounds, ({ caller, pids }) =>
    withCpu(pids, () => caller.run(callers, seconds / rounds)),
  )
  const after = await countRequests()
  return all.map((slices, at) => {
    const { way, pids } = applications[at]!
    const made = sum(slices.map(({ latencies }) => latencies.length))
    const groups = Object.keys(pids) as (keyof typeof pids)[]
    const cpuMs = Object.fromEntries(groups.map((name) => [name, sum(slices.map(({ cpuMs }) => cpuMs[name])) / made]))
    return { way, callers, rates: slices.map(perSecondOf), requests: (after[at]! - before[at]!) / made, cpuMs }
  })
}

/** Each database has all checkouts: a benchmark that loses some has measured something else. */
async function checkMoney(run: Run, way: Way, servers: readonly LocalServer[]): Promise<void> {
  const sessions = servers.map((server) => connect(run, server.url(way)))
  const agree = async (): Promise<boolean> => {
    const moved = sessions.map(
      async (sql) => (await sql`select abs(sum(balance - ${BALANCE}::bigint)) as n from accounts`)[0]?.n,
    )
    return new Set(await Promise.all(moved)).size === 1
  }
  await until(`the databases of "${WAYS[way]}" agree`, agree, SETTLED_MS)
}

function reportOf(lines: readonly Line[]): Report {
  const ratioTo = (way: Way, { callers, rates }: Line) =>
    medianRatio(rates, lines.find((line) => line.way === way && line.callers === callers)!.rates)
  const rows = Object.entries(WAYS).map(([way, title]) => {
    const own = lines.filter((line) => line.way === way)
    const rates = own.map((line) => rateWithRatio(median(line.rates).value, ratioTo('previous', line)))
    return [title, ...rates, own.map(({ requests }) => requests.toFixed(2)).join(', ')]
  })
  const toPlain = lines.flatMap((line) =>
    line.way === 'deciding' ? `${ratioTo('plain', line).value.toFixed(2)}×` : [],
  )
  const rates = table(['checkouts per second', ...CALLERS.map(callersTitle), 'HTTP requests for each'], rows)
  const summary = `${rates}\n\nRelative to the plain calls, the deciding database reaches ${toPlain.join(', ')}.`
  const cpuRows = lines.map(({ way, callers, cpuMs }) => {
    const each = Object.values(cpuMs)
    return [WAYS[way], String(callers), ...[...each, sum(each)].map(ms)]
  })
  const cpu = table(['CPU time of a checkout', 'callers', ...Object.keys(lines[0]!.cpuMs), 'total'], cpuRows)
  return { ...report({ lines }, summary, cpu), summary }
}
