import { ms, progress, type Report, report, table } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { connect } from './lib/servers.ts'
import { median } from './lib/statistics.ts'
import {
  CALLERS_MAX,
  type Contender,
  chooseEntries,
  type Name,
  PEERS,
  startContenders,
  TITLES,
} from './peers/contenders.ts'
import { type Held, killApplication, killLeader } from './peers/locks.ts'

/** The contenders that recover after a crash. */
const RECOVERING: readonly Name[] = ['fleet', 'deciding', 'embedded', ...PEERS]
/** Long enough to open all connections. */
const WARM_UP_SECONDS = 1
/** Concordat is killed this often. The Java managers take minutes to recover, and are killed once. */
const KILLS = 5
const LOCK_WAIT_MAX_MS = 300_000

/** How long locks were held after each kill of one process. */
interface Locks {
  readonly name: Name
  readonly killed: 'application' | 'leader'
  readonly held: readonly Held[]
}

/** How long Concordat and other transaction managers hold locks after a crash. */
export async function benchPeerLocks(run: Run): Promise<Report> {
  const entries = chooseEntries({ only: run.only, node: undefined }, RECOVERING)
  const { servers, contenders } = await startContenders(run, 'postgres', entries)
  const databases = servers.map((server) => connect(run, server.url(), 8))
  for (const { application } of contenders) await application.run(CALLERS_MAX, WARM_UP_SECONDS)
  progress(
    `peer-locks: killing applications and coordinators; locks are watched for up to ${LOCK_WAIT_MAX_MS / 1000} s`,
  )
  const kill = (contender: Contender) => killApplication(contender, databases, LOCK_WAIT_MAX_MS)

  // The Java managers are killed first, so that Concordat is measured while their locks are still held.
  const slow: { readonly name: Name; readonly held: Promise<Held> }[] = []
  for (const contender of contenders) {
    if (PEERS.includes(contender.name)) slow.push({ name: contender.name, ...(await kill(contender)) })
  }
  const locks: Locks[] = []
  for (const contender of contenders.filter(({ name }) => !PEERS.includes(name))) {
    const { name, fleet } = contender
    locks.push({ name, killed: 'application', held: await repeat(async () => (await kill(contender)).held) })
    if (fleet === undefined) continue
    locks.push({
      name,
      killed: 'leader',
      held: await repeat(() => killLeader(contender, fleet, databases, LOCK_WAIT_MAX_MS)),
    })
  }
  for (const { name, held } of slow) locks.push({ name, killed: 'application', held: [await held] })
  return report({ locks }, lockTable(locks))
}

async function repeat(once: () => Promise<Held>): Promise<readonly Held[]> {
  const all: Held[] = []
  while (all.length < KILLS) all.push(await once())
  return all
}

function lockTable(locks: readonly Locks[]): string {
  const rows = locks.map(({ name, killed, held }) => {
    const middle = median(held.map(({ heldMs }) => heldMs)).value
    const longest = Math.max(...held.map(({ heldMs }) => heldMs))
    // A wait that was given up is the longest there is.
    const bounded = (value: number): string =>
      held.some(({ heldMs, isFree }) => !isFree && heldMs <= value) ? `more than ${ms(value)}` : ms(value)
    return [TITLES[name], killed, String(held.length), bounded(middle), bounded(longest)]
  })
  return table(['locks held after `kill -9`', 'process killed', 'kills', 'median', 'max'], rows)
}
