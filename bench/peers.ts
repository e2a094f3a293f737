import type postgresJs from 'postgres'
import type { Coordinators } from '../src/demo/local-fleet/index.ts'
import { openAccountsIn } from './lib/accounts.ts'
import { withCpu } from './lib/cpu.ts'
import { progress, type Report } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { inTurns } from './lib/samples.ts'
import { connect, pidsOf, resolving, startFleet, startTwoPostgres } from './lib/servers.ts'
import { median } from './lib/statistics.ts'
import { type Contender, NAMES, type Name, startContender } from './peers/contenders.ts'
import { buildJava } from './peers/java.ts'
import { type Held, killApplication, killLeader } from './peers/locks.ts'
import { type Locks, reportPeers, type Speed } from './peers/report.ts'

/** The most first: what a virtual machine compiles under load serves the single caller too. */
const CALLERS = [32, 8, 1]
const CALLERS_MAX = Math.max(...CALLERS)
const WARM_UP_SECONDS = 0.5
/** Before the first figure. Servers run for days, and both Java and Node.js compile what has run some thousand times. */
const COMPILE_SECONDS = 20
/** Each figure is the median of so many slices. All contenders take turns: what else the machine does is shared. */
const SLICES = 7
/** Kills of what frees its locks within seconds. The others are killed once. */
const KILLS = 5
const LOCK_WAIT_MAX_MS = 300_000

/** Pids of the processes that work for the contenders, beside their applications. */
interface Helpers {
  readonly databases: readonly number[]
  readonly coordinators: readonly number[]
}

/** Concordat beside other transaction managers: how fast it is, and how long locks stay after a crash. */
export async function benchPeers(run: Run): Promise<Report> {
  const classPath = buildJava()
  progress('peers: starting two PostgreSQL servers, three coordinators and six applications')
  const servers = await startTwoPostgres(run, 2 * CALLERS_MAX, { max_connections: '400' })
  // Each database is named after its contender: so its branches are told from those of others.
  for (const name of NAMES) await Promise.all(servers.map((server) => openAccountsIn(server, name, CALLERS_MAX)))
  const fleet = await startFleet(run, resolving(servers.map((server) => server.url('fleet'))))
  const setting = { directory: run.directory, servers, coordinators: fleet.addresses, classPath }
  const contenders: Contender[] = []
  run.defer(() => Promise.all(contenders.map(({ application }) => application.stop())))
  for (const name of NAMES) contenders.push(await startContender(name, setting))
  progress('peers: warming up')
  for (const { application } of contenders) await application.run(CALLERS_MAX, COMPILE_SECONDS)
  const helpers = { databases: pidsOf(servers), coordinators: pidsOf(fleet.processes) }
  const speeds: Speed[] = []
  for (const callers of CALLERS) speeds.push(...(await measure(contenders, helpers, callers, run.seconds)))
  const databases = servers.map((server) => connect(run, server.url(), 8))
  return reportPeers(speeds, await measureLocks(contenders, databases, fleet))
}

async function measure(
  contenders: readonly Contender[],
  helpers: Helpers,
  callers: number,
  seconds: number,
): Promise<readonly Speed[]> {
  progress(`peers: ${callers} callers`)
  for (const { application } of contenders) await application.run(callers, WARM_UP_SECONDS)
  const measured = await inTurns(contenders, SLICES, ({ name, application }) => {
    const coordinators = name === 'fleet' ? helpers.coordinators : []
    const groups = { application: [application.pid], databases: helpers.databases, coordinators }
    return withCpu(groups, () => application.run(callers, seconds / SLICES))
  })
  return measured.map((slices, at) => {
    const cpuOf = (part: keyof Speed['cpuMs']): number =>
      median(slices.map(({ cpuMs, count }) => cpuMs[part] / count)).value
    return {
      name: contenders[at]!.name,
      callers,
      perSecond: median(slices.map(({ count, elapsedMs }) => (count / elapsedMs) * 1000)).value,
      cpuMs: { application: cpuOf('application'), databases: cpuOf('databases'), coordinators: cpuOf('coordinators') },
    }
  })
}

/** Those with slow recovery are killed first. While their locks wait, the others are killed again and again. */
async function measureLocks(
  contenders: readonly Contender[],
  databases: readonly postgresJs.Sql[],
  coordinators: Coordinators,
): Promise<readonly Locks[]> {
  progress(`peers: killing applications and coordinators; locks are watched for up to ${LOCK_WAIT_MAX_MS / 1000} s`)
  const find = (name: Name): Contender => contenders.find((contender) => contender.name === name)!
  const kill = (name: Name) => killApplication(find(name), databases, LOCK_WAIT_MAX_MS)
  const slow = [await kill('narayana'), await kill('atomikos')]
  const deciding = await repeat(async () => (await kill('deciding')).held)
  const embedded = await repeat(async () => (await kill('embedded')).held)
  const fleet = await repeat(async () => (await kill('fleet')).held)
  const leader = await repeat(() => killLeader(find('fleet'), coordinators, databases, LOCK_WAIT_MAX_MS))
  const [narayana, atomikos] = await Promise.all(slow.map(({ held }) => held))
  return [
    { name: 'fleet', killed: 'leader', held: leader },
    { name: 'fleet', killed: 'application', held: fleet },
    { name: 'deciding', killed: 'application', held: deciding },
    { name: 'embedded', killed: 'application', held: embedded },
    { name: 'narayana', killed: 'application', held: [narayana!] },
    { name: 'atomikos', killed: 'application', held: [atomikos!] },
  ]
}

async function repeat(once: () => Promise<Held>): Promise<readonly Held[]> {
  const all: Held[] = []
  while (all.length < KILLS) all.push(await once())
  return all
}
